# SPDX-License-Identifier: Apache-2.0
"""What the tests of encryption share: WireGuard's state by `wg`, and tcpdump on a node's card."""

import contextlib
import os
import re
import shutil
import subprocess

from wefttest import NotYet, Skip, routes, traffic, wait_until
from wefttest.layout import RANGE
from wefttest.place import PATH

WAIT_S = 60
RATE_HZ = int(os.environ.get("WEFT_PROBE_HZ", 100))  # the guest works hard for each packet
VXLAN = "udp port 6785"
READABLE = f"{VXLAN} or (ip and net {RANGE}) or (ip6 and (tcp or udp))"


def skip_without_wg():
    if not shutil.which("wg", path=PATH):
        raise Skip("there is no wg: install wireguard-tools")


def devices(node):
    return node.run("wg", "show", "interfaces").split()


def settings(node):
    """The lines of `wg show all dump` without times and counters."""
    lines = [line.split("\t") for line in node.run("wg", "show", "all", "dump").splitlines()]
    return sorted(line if len(line) == 5 else [*line[:4], sorted(line[4].split(",")), line[8]]
                  for line in lines)


def allowed(node):
    """key -> its prefixes"""
    lines = map(str.split, node.run("wg", "show", "weft-wg", "allowed-ips").splitlines())
    return {key: sorted(set(prefixes) - {"(none)"}) for key, *prefixes in lines}


def sealed(node):
    done = node.run("nft", "list", "set", "inet", "weft", "encrypted_blocks", check=False)
    return len(re.findall(r"\b10\.\d+\.\d+\.\d+", done.stdout))


def public_key(node):
    return node.run("wg", "show", "weft-wg", "public-key").strip()


def knows_key(node, key):
    return key in node.run("wg", "show", "all", "dump")


def wait_sealed(pods):
    """One pod on each node."""
    nodes = [pod.node for pod in pods]

    def settled():
        for node, near in zip(nodes, pods):
            found = {routes.device(near, far) for far in pods if far is not near}
            if found != {"weft-wg"} or sealed(node) < len(nodes) - 1 or len(devices(node)) != 1:
                return NotYet(f"{node.name}: routes over {found}, {sealed(node)} blocks sealed, "
                              f"devices {devices(node)}")
        return True
    wait_until(settled, WAIT_S, "all pairs being sealed", [node.agent.process for node in nodes],
               poll_s=1)


def restart_with(node, rule, **how):
    """`how`: as for Agent.restart()."""
    return node.agent.restart(*node.agent.options_with(f"--encrypt={rule}"), **how)


def hold_port(node, port):
    """Returns the program that has this UDP port."""
    code = ("import socket, sys; s = socket.socket(type=socket.SOCK_DGRAM); "
            f"s.bind(('', {port})); print(flush=True); sys.stdin.read()")
    holder = node.popen("python3", "-c", code, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    traffic.wait_line(holder, WAIT_S, "the program with the port")
    return holder


class Tcpdump(contextlib.AbstractContextManager):
    """The first packets on the node's card that match."""

    def __init__(self, node, match=READABLE, card="eth0"):
        self.process = node.popen("tcpdump", "-Z", "root", "--immediate-mode", "-lnni", card,
                                  "-c5", match, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                  bufsize=0)
        while "listening" not in traffic.wait_line(self.process, WAIT_S, "tcpdump"):
            pass

    def __exit__(self, *_):
        traffic.stop(self.process)

    def assert_sees(self, what):
        assert " > " in traffic.wait_line(self.process, WAIT_S, what), f"tcpdump saw no {what}"

    def assert_empty(self):
        self.process.terminate()
        lines = self.process.stdout.read().decode().splitlines()
        assert [line for line in lines if " > " in line] == [], "readable packets"
        assert "0 packets captured" in lines, f"tcpdump ended with {lines}"


@contextlib.contextmanager
def nothing_readable(node, match=READABLE, card="eth0"):
    with Tcpdump(node, match, card) as tcpdump:
        yield
        tcpdump.assert_empty()


@contextlib.contextmanager
def lossless(source, target):
    """Probes between two pods, one for each family that they have."""
    with contextlib.ExitStack() as stack:
        streams = [traffic.Stream(source, target, address, rate, port)
                   for address, rate, port in ((target.address, RATE_HZ, 7000),
                                               (target.address6, 25, 7001)) if address]
        for stream in streams:
            stack.callback(stream.close)
        streams[0].wait_more(100)
        yield streams[0]
        streams[0].wait_more(100)
        for result in [stream.end() for stream in streams]:
            assert result["sent"] > 0 == result["lost"], result


def rotate_key(source, target):
    """Replaces the key of the source's node under a stream. A lost handshake costs 5 s. Returns
    the old key."""
    old = public_key(source.node)
    with traffic.Stream(source, target, rate=RATE_HZ) as stream:
        stream.wait_more(100)
        said = source.node.weftctl("rotate-key", timeout_s=2 * WAIT_S)
        stream.wait_more(100)
        result = stream.end()
    assert "no pair uses the old one" in said
    assert result["longest_gap_ms"] < 7000, "the stream has waited for more than one handshake"
    return old


def pairs(node):
    """How many of the node's pairs are in each state, by its status."""
    return {state: n for state, n in node.agent.status()["encryption"]["pairs"].items() if n}


def wait_pairs(node, **states):
    wait_until(lambda: (found := pairs(node)) == states or NotYet(str(found)), WAIT_S,
               f"{node.name} to have the pairs {states}", poll_s=1)


def wait_reached(source, address, *options):
    def answers():
        trouble = traffic.ping(source, address, 1, *options)
        return not trouble or NotYet(trouble)
    wait_until(answers, 2 * WAIT_S, f"{source.name} to reach {address}", poll_s=0.2)
