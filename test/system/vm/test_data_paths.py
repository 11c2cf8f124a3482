# SPDX-License-Identifier: Apache-2.0
"""Packets between the pods of two nodes take the flowtable, then eBPF, then WireGuard. The gate
tests those that this kernel has. `test/run --ci` tests all three, if need be in one guest."""

import socket

import pytest

from wefttest import Cluster, NotYet, Skip, build_directory, ebpf, step, traffic, wait_until
from wefttest.ebpf import ETH_P_ALL, WAIT_S, Loader, Pair
from wefttest.vm import fast, guest

pytestmark = [pytest.mark.root, pytest.mark.time_limit(600)]

FEATURES = ("flowtable", "ebpf", "wireguard")
# Counts the packets of pods that pass the rules.
COUNTER = """table inet proxy {
    counter slow {}
    chain forward { type filter hook forward priority filter; counter name slow; }
}
"""


class SmallCluster(Cluster):
    """Without the second card, whose NAT would take QEMU seconds to set up."""

    def make_nat(self, node):
        pass

    def plug_node(self, node):
        self.underlay.ip(f"link add {node.name} up master lan type veth peer name eth0 "
                         f"netns {node.holder.pid}")
        node.ip(f"addr add {node.address}/24 dev eth0\nlink set eth0 up")


def check_flowtable(pair):
    def counts():
        return [fast.count(node, "slow") for node in pair.nodes]

    def bypassing():
        nonlocal now
        pair.echo()
        before, now = now, counts()
        return now == before or NotYet(f"the rules have seen {before} packets, and then {now}")
    for node in pair.nodes:
        node.nft(COUNTER)
    pair.echo(1)
    assert all(now := counts()), "the rules did not see the first packets: is this test blind?"
    wait_until(bypassing, WAIT_S, "the flow bypassing the rules")
    step("flowtable: an established flow bypasses the rules of both nodes")


def check_ebpf(pair):
    ebpf.assert_carries_none(pair.nodes, pair.echo, "without weft-fast")
    for loader in [Loader(node).start() for node in pair.nodes]:
        loader.wait_attached()
    ebpf.wait_open(*pair.pods)
    pair.echo()
    step("eBPF: both nodes carry new flows, and the old one goes on")


def frames_of_echoes(pair):
    """What the first node's card sees of 20 echoes."""
    with traffic.inside(pair.nodes[0]):
        wire = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM)
        wire.bind(("eth0", ETH_P_ALL))
    with wire:
        pair.echo(20, b"readable")
        return list(ebpf.drain(wire))


def check_wireguard(pair):
    assert sum(b"readable" in frame for frame in frames_of_echoes(pair)) == 40, (
        "readable packets before encryption")
    fast.restart(pair.nodes[1], "--encrypt=all")
    for near, far in (pair.pods, pair.pods[::-1]):
        wait_until(lambda a=near, b=far: (way := a.node.route_to(b.address)) and way[0] == "weft-wg"
                   or NotYet(str(way)), WAIT_S, f"{near.node.name}'s route over WireGuard")
    frames = frames_of_echoes(pair)
    assert [frame for frame in frames if b"readable" in frame] == [], "readable packets"
    # Behind IP and UDP, WireGuard's messages with data begin with their type, 4.
    assert sum(frame[28:32] == b"\4\0\0\0" for frame in frames) >= 40, "too few WireGuard packets"
    step("WireGuard: the flow goes on, and none of its packets is readable")


@pytest.mark.parametrize("kernel", [
    "this kernel",
    pytest.param("all features", marks=[pytest.mark.ci, pytest.mark.kernel(*FEATURES)])])
def test_data_paths(kernel):
    lacking = [name for name in FEATURES if not guest.host_has(name)]
    has_ebpf = "ebpf" not in lacking and ebpf.is_built(build_directory())
    with SmallCluster(2, ["--fast-path=ebpf"] if has_ebpf else []) as cluster:
        pods = cluster.attach_pods(1)
        cluster.wait_connected()
        with Pair(*pods) as pair:
            if "flowtable" not in lacking:
                check_flowtable(pair)
            if has_ebpf:
                check_ebpf(pair)
        if "wireguard" not in lacking:
            with Pair(*pods) as pair:
                check_wireguard(pair)
    ebpf.skip_unless_built()
    if lacking:
        raise Skip(f"this kernel lacks {' and '.join(lacking)}; the rest has passed, and "
                   "`test/run --ci` tests everything on a guest kernel")
