# SPDX-License-Identifier: Apache-2.0
"""A program with root deletes, flushes, renames and downs what Weft made on one node, at random and
under traffic. Each time everything is back long before the next audit, and a counter rises.
Other programs' objects stay as they are, and the other nodes' traffic loses nothing.

Each deed is done once, in random order; then up to three at a time until the time is over."""

import json
import random
import statistics
import time

import pytest

from wefttest import Cluster, NotYet, is_long, policies, random_seed, step, traffic, wait_until
from wefttest.policies import load_policies

pytestmark = [pytest.mark.slow, pytest.mark.unsanitized, pytest.mark.cores(1),
              pytest.mark.time_limit(900)]

REPAIR_S = 20  # an audit comes every 60 s

FOREIGN = """link add other0 type bridge
             link add other1 address 02:00:00:00:00:01 mtu 1400 type bridge
             link set other1 mtu 1280
             link add other-vx type vxlan id 6785 dstport 4789 nolearning
             link add wfother type veth peer name weft-other
             link set other0 up
             link set other-vx up
             addr add 172.17.0.1/16 dev other0
             route add 172.18.0.0/16 via 172.17.0.2
             route add 10.47.0.0/24 via 172.17.0.2 table 100
             neigh add 172.17.0.2 lladdr 02:00:00:00:00:02 dev other0 nud permanent"""
FOREIGN_TABLE = """table inet other {
    set members { type ipv4_addr; elements = { 192.0.2.1 }; }
    chain forward { type filter hook forward priority 0; ip saddr @members drop; }
}
"""
# Isolates every pod, and allows all that the test sends.
RULES = [policies.rule([policies.pods(), policies.block("0.0.0.0/0")])]
POLICY = policies.policy("all", {}, RULES, RULES)
LOOK = """ip -j -d addr; ip -j route show table all; ip -j neigh show nud permanent
bridge -j fdb; nft -j -s list ruleset
cd /proc/sys/net/ipv4/conf; grep . */forwarding */rp_filter */proxy_arp"""


def look(node):
    """A set of lines, without numbers that the kernel gives anew."""
    lines = node.run("sh", "-c", LOOK, check=False).stdout.splitlines()
    try:
        links, routes, neighbours, entries, ruleset = map(json.loads, lines[:5])
    except ValueError:
        return set()  # a link went while it was read
    found = set(lines[5:])
    for link in filter(None, links):
        vni = link.get("linkinfo", {}).get("info_data", {}).get("id")
        found.add(f"link {link['ifname']} {link['address']} {link['mtu']} {'UP' in link['flags']} "
                  f"{link.get('ifalias')} {link.get('master')} {vni} "
                  f"{[a['local'] for a in link['addr_info'] if a['family'] == 'inet']}")
    found.update(f"route {route}" for route in routes if ":" not in route["dst"])
    found.update(f"neighbour {neighbour}" for neighbour in neighbours
                 if "PERMANENT" in neighbour["state"])  # ARP keeps those of pods
    found.update(f"entry {entry}" for entry in entries if "dst" in entry)
    for item in ruleset["nftables"]:
        (kind, fields), = item.items()
        for moving in ("handle", "packets", "bytes"):
            fields.pop(moving, None)
        if "timeout" in fields.get("flags", ()):
            fields.pop("elem", None)  # traffic puts them there, and they count down
        for unordered in ("elem", "dev"):
            if isinstance(fields.get(unordered), list):
                fields[unordered].sort(key=json.dumps)
        found.add(f"{kind} {fields}")
    return found


def foreign_numbers(node):
    """These change if an object is deleted and made again."""
    return ([(l["ifname"], l["ifindex"]) for l in node.json("ip", "-j", "link")
             if "other" in l["ifname"]], node.run("nft", "-a", "list", "table", "inet", "other"))


def deeds(node, rng):
    """Shell commands, with targets drawn anew."""
    pod = rng.choice(list(node.pods.values()))
    end = pod.host_end
    route = rng.choice([r for r in node.json("ip", "-j", "route", "show", "dev", "weft-vx")
                        if "gateway" in r])
    entry = rng.choice([e for e in node.json("bridge", "-j", "fdb", "show", "dev", "weft-vx")
                        if "dst" in e])
    rule = rng.choice([item["rule"] for item in node.weft_table() if "rule" in item])
    full = rng.choice([item["set"]["name"] for item in node.weft_table()
                       if item.get("set", {}).get("name", "").startswith(("selected_", "ip_blocks"))
                       and "elem" in item["set"]])
    way = f"{route['dst']} metric {route['metric']}"
    return [
        "ip link del weft-vx",
        "ip link set weft-vx down",
        "ip link set weft-vx down; ip link set weft-vx name gone",
        "ip link set weft-vx address 02:00:00:00:00:99",
        "ip link set weft-vx mtu 1300",
        "ip link set weft-vx master other1",
        "ip addr flush dev weft-vx",
        "ip addr add 192.0.2.99/32 dev weft-vx",
        f"ip link set {end} down",
        f"ip link set {end} down; ip link set {end} name lost{pod.name[-1]}",
        f"ip link set {end} alias vandal",
        f"printf 'link set {end} down alias x\\nlink set {end} name x{pod.name}' | ip -batch -",
        f"ip link set {end} mtu 1000",
        f"ip link set {end} address 02:00:00:00:00:99",
        f"ip link set {end} master other1",
        f"ip route del {pod.address}",
        f"ip neigh replace {pod.address} dev {end} lladdr 02:00:00:00:00:99 nud permanent",
        "ip route flush proto 87",
        "ip route flush type unreachable",
        f"ip route del {way}",
        f"ip route replace blackhole {way} proto 87",
        "ip neigh flush dev weft-vx nud permanent",
        f"ip neigh replace {route['gateway']} dev weft-vx lladdr 02:00:00:00:00:99",
        f"bridge fdb del {entry['mac']} dev weft-vx dst {entry['dst']}",
        f"bridge fdb replace {entry['mac']} dev weft-vx dst 192.168.56.99",
        "nft delete table inet weft",
        "nft flush table inet weft",
        "nft 'add table inet weft { flags dormant; }'",
        f"nft flush chain inet weft {rule['chain']}",
        f"nft delete rule inet weft {rule['chain']} handle {rule['handle']}",
        f"nft insert rule inet weft {rule['chain']} drop",
        "nft flush set inet weft members",
        "nft flush set inet weft pods",
        f"nft flush set inet weft {full}",
        "nft flush map inet weft egress_policy",
        f"nft 'delete element inet weft ingress_policy {{ {end} }}'",
        "echo 0 >/proc/sys/net/ipv4/conf/weft-vx/forwarding",
        "echo 0 >/proc/sys/net/ipv4/conf/eth0/forwarding",
        f"echo 0 >/proc/sys/net/ipv4/conf/{end}/rp_filter",
        f"echo 0 >/proc/sys/net/ipv4/conf/{end}/proxy_arp",
    ]


def wait_whole(node, whole, what):
    """Returns the seconds until a look found everything."""
    def is_whole():
        found = look(node)
        return found == whole or NotYet(f"missing {whole - found}, extra {found - whole}")
    begun = time.monotonic()
    wait_until(is_whole, REPAIR_S, f"the repair after '{what}'")
    return time.monotonic() - begun


def strike(node, whole, commands):
    """A command may find its target gone, or restored already: then the counter tells."""
    what = "; ".join(commands)
    counted = node.agent.status()["kernel"]["repaired"]
    warned = len(node.agent.messages("warn"))
    node.network_only().run("sh", "-c", what, check=False)
    took = wait_whole(node, whole, what)
    wait_until(lambda: node.agent.count("kernel", "repaired") > counted or NotYet("no repair"), 30,
               f"the counter after '{what}'")
    assert node.agent.messages("warn")[warned:], f"the log is silent on '{what}'"
    return took


def rounds(node, rng, seconds):
    n = len(deeds(node, rng))
    for i in rng.sample(range(n), n):
        yield [deeds(node, rng)[i]]
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        yield rng.sample(deeds(node, rng), rng.randint(1, 3))


def test_every_deed_is_undone():
    rng = random.Random(random_seed())
    with Cluster(3, ("--lock-table=off",)) as cluster:
        pods = cluster.attach_pods(2)
        cluster.wait_connected()
        node, took = cluster.nodes[0], []
        load_policies([node], [POLICY])
        node.ip(FOREIGN)
        node.nft(FOREIGN_TABLE)
        traffic.assert_all_answer(traffic.matrix(cluster, pods))
        whole, foreign = look(node), foreign_numbers(node)
        with traffic.Stream(pods[0], pods[2]) as hit, traffic.Stream(pods[3], pods[5]) as bystander:
            for commands in rounds(node, rng, 45 if is_long() else 5):
                took.append(strike(node, whole, commands))
                hit.wait_more(100)
            assert bystander.end()["lost"] == 0, "lost between the other nodes"
            gap_ms = hit.end()["longest_gap_ms"]
        assert foreign_numbers(node) == foreign, "other programs' objects"
        traffic.assert_all_answer(traffic.matrix(cluster, pods))
        step(f"{len(took)} strikes: seen whole after {statistics.median(took) * 1000:.0f} ms, at "
             f"most {max(took) * 1000:.0f} ms; the longest gap in a stream was {gap_ms:.0f} ms")
