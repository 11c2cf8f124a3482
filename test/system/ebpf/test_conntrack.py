# SPDX-License-Identifier: Apache-2.0
"""What conntrack does with a connection of which it has missed packets, and why the fast path
needs each of its two sysctls and a SYN-ACK with wrong numbers (docs/internals/ebpf.md).
No part of Weft runs here."""

import socket
import struct

import pytest

from wefttest import Cluster, traffic
from wefttest.ebpf import SYSCTLS
from wefttest.ebpf_flows import counted, entries

pytestmark = pytest.mark.slow

FIN, SYN, RST, ACK = 1, 2, 4, 16
CLIENT, SERVER = 1, -1
RULES = """table inet proxy {
    counter invalid {}
    chain c { type filter hook output priority 0; ct state invalid counter name invalid; }
    chain sink { type filter hook prerouting priority raw; drop; }
}"""
DAYS = 432000
LIBERAL, RETRANS = SYSCTLS
# The packets behind the handshake as (sender, flags, seq, ack), and the entry's timeout after them.
STORIES = {
    "gap": ([(CLIENT, ACK, 1001, 1001), (SERVER, ACK, 1001, 1001)], DAYS),
    "unseen_acknowledgement": ([(CLIENT, ACK, 1001, 1)], DAYS),
    "retransmissions": ([(CLIENT, ACK, 1, 1)] * 5, DAYS),
    "reset_by_client": ([(CLIENT, RST | ACK, 1001, 1001)], 10),
    "reset_by_server": ([(SERVER, RST, 1001, 0)], 10),
    "reset_after_3_gib": ([(CLIENT, RST, 3 << 30, 0)], 10),
    "close": ([(CLIENT, FIN | ACK, 1001, 1001), (SERVER, FIN | ACK, 1001, 1002),
               (CLIENT, ACK, 1002, 1002)], 120),
}
PORTS = iter(range(1000, 2000))


@pytest.fixture(scope="module", params=[
    "this-kernel",
    *(pytest.param(kernel, marks=pytest.mark.guest(kernel=kernel))
      for kernel in ("6.1", "6.12")),
    pytest.param("5.10", marks=[pytest.mark.guest(kernel="5.10"), pytest.mark.search("variants")])])
def node():
    with Cluster(1, start=False) as cluster:
        cluster.nodes[0].nft(RULES)
        yield cluster.nodes[0]


def ends_well(node, story, without=None):
    """Whether no packet is invalid, and the entry gets the timeout that it should."""
    (packets, timeout), port = STORIES[story], next(PORTS)
    for sysctl, (usual, ours) in SYSCTLS.items():
        node.sysctl(sysctl, usual if sysctl == without else ours)
    shift = 0 if without == "wrong numbers" else 1 << 31
    handshake = [(CLIENT, SYN, 0, 0), (SERVER, SYN | ACK, shift, 1 + shift), (CLIENT, ACK, 1, 1)]
    before = counted([node], "invalid")
    with traffic.new_socket(node, False, socket.SOCK_RAW, socket.IPPROTO_TCP) as raw:
        for sender, flags, seq, ack in handshake + packets:
            raw.sendto(struct.pack("!HHIIBBHI", *(9, port)[::sender], seq, ack, 0x50, flags, 64240,
                                   0), ("127.0.0.1", 0))
    left = entries(node).get(port, ("", 0))[1]
    return counted([node], "invalid") == before and timeout - 30 < left <= timeout


@pytest.mark.parametrize("story", STORIES)
def test_conntrack_tolerates(node, story):
    assert ends_well(node, story)


@pytest.mark.parametrize("without, story", [
    (LIBERAL, "gap"), (RETRANS, "gap"), ("wrong numbers", "unseen_acknowledgement"),
    ("wrong numbers", "reset_after_3_gib")])
def test_nothing_can_be_left_out(node, without, story):
    assert not ends_well(node, story, without)
