# SPDX-License-Identifier: Apache-2.0
"""What conntrack does with a connection of which it has missed packets. The design of the eBPF
programs rests on these facts (docs/internals/ebpf.md). No part of Weft runs here."""

import socket
import struct

import pytest

from wefttest import Cluster, traffic
from wefttest.ebpf_flows import counted, entries

pytestmark = pytest.mark.slow

FIN, SYN, RST, ACK = 1, 2, 4, 16
CLIENT, SERVER = 1, -1
RULES = """table inet proxy {
    counter invalid {}
    chain c { type filter hook output priority 0; ct state invalid counter name invalid; }
    chain sink { type filter hook prerouting priority raw; drop; }
}"""
HANDSHAKE = [(CLIENT, SYN, 0, 0), (SERVER, SYN | ACK, 0, 1), (CLIENT, ACK, 1, 1)]
# The packets as (sender, flags, seq, ack), the number of invalid ones, and the entry afterwards.
# Behind the handshake, 1,000 bytes have gone each way unseen.
CASES = {
    "syn_alone_is_not_enough": ([HANDSHAKE[0], (CLIENT, ACK, 1001, 1001)], 1, "SYN_SENT", 120),
    "handshake_alone_is_not_enough": (
        [*HANDSHAKE, (CLIENT, ACK, 1001, 1001), (SERVER, ACK, 1001, 1001)], 2, "ESTABLISHED",
        432000),
    "one_old_acknowledgement_closes_the_gap": (
        [*HANDSHAKE, (CLIENT, FIN | ACK, 1001, 1), (SERVER, FIN | ACK, 1001, 1002),
         (CLIENT, ACK, 1002, 1002)], 0, "TIME_WAIT", 120),
    "unanswered_packet_cuts_the_timeout": (
        [*HANDSHAKE, (CLIENT, ACK, 1001, 1)], 0, "ESTABLISHED", 300),
}


@pytest.fixture(scope="module", params=[
    "this-kernel",
    *(pytest.param(kernel, marks=[pytest.mark.search("variants"), pytest.mark.guest(kernel=kernel)])
      for kernel in ("6.1", "6.12"))])
def node():
    with Cluster(1, start=False) as cluster:
        cluster.nodes[0].nft(RULES)
        yield cluster.nodes[0]


@pytest.mark.parametrize("name", CASES)
def test_conntrack(node, name):
    (packets, n_invalid, state, timeout), port = CASES[name], 1000 + list(CASES).index(name)
    before, = counted([node], "invalid")
    with traffic.new_socket(node, False, socket.SOCK_RAW, socket.IPPROTO_TCP) as raw:
        for sender, flags, seq, ack in packets:
            raw.sendto(struct.pack("!HHIIBBHI", *(9, port)[::sender], seq, ack, 0x50, flags, 64240,
                                   0), ("127.0.0.1", 0))
    assert counted([node], "invalid") == [before + n_invalid]
    assert entries(node)[port] == (state, pytest.approx(timeout, abs=30))
