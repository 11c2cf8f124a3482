# SPDX-License-Identifier: Apache-2.0
"""The checks of test/system/dataplane/test_ebpf_flows.py beside the flowtable of Debian's kernel. And
encryption leaves no readable packet."""

import select
import socket

import pytest

from wefttest import NotYet, ebpf, step, traffic, wait_until
from wefttest.dual import DualCluster
from wefttest.ebpf import ETH_P_ALL, WAIT_S, Pair
from wefttest.ebpf_flows import check_all
from wefttest.vm import fast

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(2400)]

RTMGRP_IPV4_ROUTE = 0x40


def check_counters(client, far):
    def received():
        return far.json("ip", "-s", "-j", "link", "show", "eth0")[0]["stats64"]["rx"]["packets"]
    before = received()
    ebpf.wait_open(client, far)
    assert received() >= before + 20, "the pod's interface does not count what eBPF delivers"
    assert "yes: eBPF" in far.node.run("weftctl", "status", "-v"), "status does not name eBPF"


def check_encryption(client, far):
    """The other node asks for it, so our agent and its tables stay."""
    node = client.node

    def encrypt():
        fast.restart(far.node, "--encrypt=all")
        while True:
            assert select.select([routes], [], [], 3 * WAIT_S)[0], "no route moves to weft-wg"
            routes.recv(65536)
            with traffic.inside(node):
                if "weft-wg" in dict(socket.if_nameindex()).values() and is_moved():
                    return

    def is_moved():
        with open("/proc/thread-self/net/route", encoding="ascii") as f:
            return any(line.startswith("weft-wg") for line in f)
    with traffic.inside(node):
        routes = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW)
        wire = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ETH_P_ALL))
        wire.bind(("eth0", 0))
    with routes, wire, Pair(client, far) as pair:
        routes.bind((0, RTMGRP_IPV4_ROUTE))
        for sock in (wire, pair.server):
            sock.setsockopt(socket.SOL_SOCKET, traffic.SO_RCVBUFFORCE, 256 << 20)
        pair.mark_after(encrypt)
        assert list(ebpf.drain(pair.server)).count(b"after") == 5, "datagrams after the move"
        seen = [frame[-6:] for frame in ebpf.drain(wire)]
        assert b"before" in seen, "nothing was readable before: is this test blind?"
        assert not any(end.endswith(b"after") for end in seen), "eBPF sends in clear"
        wait_until(lambda: far.node.route_to(client.address)[0] == "weft-wg" or NotYet("no"),
                   WAIT_S, "the route back moving")
        ebpf.assert_carries_none(pair.nodes, pair.echo, "of an encrypted pair")
    step("no packet is readable once its route has moved to WireGuard")


@pytest.mark.parametrize("kernel", [
    pytest.param("any", marks=pytest.mark.kernel("ebpf", "flowtable", "wireguard")),
    pytest.param("6.1", marks=pytest.mark.guest(kernel="6.1"))])  # an older verifier and flowtable
def test_ebpf(kernel):
    ebpf.skip_unless_built()
    with DualCluster(2, ebpf.FLAGS) as cluster:
        client, _, far = check_all(cluster)
        check_counters(client, far)
        check_encryption(client, far)
