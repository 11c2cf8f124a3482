# SPDX-License-Identifier: Apache-2.0
"""The steps of ebpf/test_flows.py on Debian's kernels, and the move from eBPF to
WireGuard."""

import select
import socket

import pytest

from wefttest import ebpf, ebpf_flows, traffic
from wefttest.dual import DualCluster
from wefttest.ebpf import ETH_P_ALL, WAIT_S, Pair
from wefttest.routes import wait_device

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(1500)]

RTMGRP_IPV4_ROUTE = 0x40


@pytest.fixture(scope="module", params=[
    pytest.param("any-kernel", marks=pytest.mark.kernel("ebpf", "wireguard")),
    pytest.param("6.1", marks=pytest.mark.guest(kernel="6.1")),  # an older verifier
    pytest.param("5.10", marks=[pytest.mark.guest(kernel="5.10"), pytest.mark.search("variants")])])
def scene():
    ebpf.skip_unless_built()
    with DualCluster(2, ebpf.FLAGS, wants=["weft-dns"]) as cluster:
        yield ebpf_flows.prepare(cluster)


@pytest.mark.parametrize("name", ebpf_flows.STEPS)
def test_flows(scene, name):
    ebpf_flows.STEPS[name](scene)


def test_interface_of_the_pod_counts_what_ebpf_delivers(scene):
    def received():
        link, = scene.far.json("ip", "-s", "-j", "link", "show", "eth0")
        return link["stats64"]["rx"]["packets"]
    before = received()
    ebpf.wait_open(scene.client, scene.far)
    assert received() >= before + 20


def test_status_names_ebpf(scene):
    assert "yes: eBPF" in scene.far.node.weftctl("status", "-v")


def test_no_packet_is_readable_once_its_route_has_moved_to_wireguard(scene):
    """The other node asks for encryption, so our agent and its tables stay."""
    client, far, node = scene.client, scene.far, scene.client.node

    def encrypt():
        far.node.agent.restart(*far.node.agent.options_with("--encrypt=all"))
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
        assert list(ebpf.drain(pair.server)).count(b"after") == 5
        seen = [frame[-6:] for frame in ebpf.drain(wire)]
        assert b"before" in seen, "nothing was readable before: is this test blind?"
        assert not any(end.endswith(b"after") for end in seen), "eBPF sends in clear"
        wait_device(client, far, "weft-wg")
        pair.warm("of an encrypted pair")


@pytest.mark.parametrize("name", ["short", "closing", "masquerade", "loss", "policy"])
def test_flows_with_wireguard(scene, name):
    ebpf.wait_open(*scene.pods)
    ebpf_flows.STEPS[name](scene)
