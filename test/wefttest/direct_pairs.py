# SPDX-License-Identifier: Apache-2.0
"""Which pairs of eight homes are direct, with Weft and with Tailscale on the same lines. A pair is
"A-B", by the names of HOMES. As a program, this prints Weft's pairs, for a caller outside a guest.

Tailscale's coordination server, relay and STUN server run on the cloud machine. No router speaks a
port-mapping protocol, and the internet leads nowhere else.
"""

import itertools
import json
import sys
import tempfile
import time

from wefttest import lines
from wefttest.bench import rivals
from wefttest.lines import DS_LITE, FULL_CONE, PPPOE, SYMMETRIC, Cloud, Home, Lines
from wefttest.vm import encrypted, guest

HOMES = {
    "cone": Home(nat=FULL_CONE),
    "plain": Home(),
    "pppoe": Home(mtu=PPPOE),
    "lite1": DS_LITE,  # behind the same carrier as lite2
    "lite2": DS_LITE,
    "open1": Home(filters_input=False),
    "open2": Home(filters_input=False),
    "symm6": Home(nat=SYMMETRIC, ipv6=True),
}
PAIRS = list(itertools.combinations(HOMES, 2))
IN_USE_S = 120


def make_lines(**options):
    return Lines(Cloud(ipv6=True), *HOMES.values(), **options)


def direct_pairs(ends, is_direct):
    """`ends`: a place in each home, and its address. All pairs must carry traffic."""
    ends = dict(zip(HOMES, ends))
    flows = [(ends[a][0], ends[b][1]) for a, b in PAIRS]
    with lines.in_use(*flows):
        time.sleep(IN_USE_S)  # weft-tidy: both get the same time to find their paths
        for flow in flows:
            encrypted.wait_reached(*flow)
        return [f"{a}-{b}" for a, b in PAIRS if is_direct(ends[a][0], ends[b][0])]


def with_weft():
    if not guest.host_has("wireguard"):
        with tempfile.TemporaryFile() as out:
            code = guest.run(["python3", "-B", "-m", __spec__.name], stdout=out)
            out.seek(0)
            said = out.read().decode()
        assert code == 0, said
        return json.loads(said.splitlines()[-1])
    with make_lines() as net:
        pods = [node.add_pod("web") for node in net.nodes[1:]]
        return direct_pairs([(pod, pod.address) for pod in pods],
                            lambda a, b: lines.is_direct(a.node, b.node))


def with_tailscale():
    def sends_directly(node, peer):
        return any(row["CurAddr"] for row in node.json(command, "status", "--json")["Peer"].values()
                   if addresses[peer] in row["TailscaleIPs"])
    with make_lines(start=False) as net:
        command, _ = rivals.start_tailscale(net, net.nodes)
        addresses = {node: node.run(command, "ip", "-4").strip() for node in net.nodes[1:]}
        return direct_pairs(addresses.items(),
                            lambda a, b: sends_directly(a, b) and sends_directly(b, a))


def table(title, direct):
    def cell(a, b):
        return "" if (a, b) not in PAIRS else "direct" if f"{a}-{b}" in direct else "-"
    rows, columns = list(HOMES)[:-1], list(HOMES)[1:]
    cells = [["", *columns], *([a, *(cell(a, b) for b in columns)] for a in rows)]
    return "\n".join([f"{title}: {len(direct)} of {len(PAIRS)} pairs are direct",
                      *("".join(f"{text:8}" for text in row).rstrip() for row in cells)])


if __name__ == "__main__":
    if not guest.host_has("wireguard"):
        sys.exit("This kernel has no WireGuard.")
    print(json.dumps(with_weft()))
