# SPDX-License-Identifier: Apache-2.0
"""What the kernel side does for a sealed peer (protocol.md 3.13), as far as that needs no
WireGuard. test/drivers/kernel_test.c stands in for the agent."""

import subprocess

import pytest

from wefttest import Cluster, step, wait_until
from wefttest.kernel_node import KernelNode, Peer

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

TUNNEL, WG, NONE = range(3)
TWIN = "98:00:00:00:0a:00"


def transport(uid, which, sealed):
    return f"transport {uid} {which} {sealed} 0 0"


def check_no_vxlan(kernel, peer):
    def expect(refused, why):
        before = kernel.node.drop_counters()["drop_vxlan_from_stranger"]
        peer.node.run("bash", "-c", f"echo >/dev/udp/{kernel.address}/6785")
        peer.node.run("ping", "-c1", "-W10", kernel.address)  # it comes behind that packet
        assert kernel.node.drop_counters()["drop_vxlan_from_stranger"] - before == refused, (
            f"refused VXLAN packets {why}")
        kernel.quiet_pass(why)

    kernel.want()
    kernel.good_pass()
    assert "encrypted_nodes" not in str(kernel.node.weft_table()), (
        "a plain node's table knows of seals")
    kernel.change(transport(peer.uid, NONE, 1))
    expect(1, "of a sealed peer")
    kernel.change(f"peer {TWIN} {peer.address} 4")
    expect(0, "while a plain peer has the same address")
    kernel.change(transport(TWIN, NONE, 1))
    expect(1, "when both are sealed")
    kernel.change(transport(TWIN, TUNNEL, 0))
    expect(0, "when one is unsealed")
    kernel.change(f"leave {TWIN}")
    expect(1, "when that one has left")
    step("a sealed peer's address sends no VXLAN")


def check_found(kernel, peer):
    """As after a kill between the table and the routes."""
    kernel.want(transport(peer.uid, NONE, 1))
    kernel.good_pass()
    kernel.node.ip("route add 10.32.0.64/26 via 169.254.1.1 dev weft-vx onlink proto 87")
    assert kernel.driver.call("found") == f"10.32.0.64/26 {TUNNEL} 1 0;", "the route found"
    kernel.good_pass()
    step("a seal is found without a device")


def check_standby(kernel, peer):
    kernel.want(f"transport {peer.uid} {WG} 0 1 0")
    kernel.good_pass()
    assert kernel.node.json("ip", "-j", "route", "show", "10.32.0.64/26") == [], "the routes"
    step("a transport without its device has no standby route")


def check_confirmed(kernel, peer):
    owner = kernel.node.popen("nft", "-i", stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
    owner.stdin.write(b"delete table inet weft; add table inet weft { flags owner; }\n")
    owner.stdin.flush()
    wait_until(lambda: kernel.make_pass()["no_table"], 30, "a refused table", [owner])
    kernel.want(transport(peer.uid, NONE, 1))
    assert not kernel.make_pass()["confirmed"], "a want is confirmed without its table"
    owner.stdin.close()
    owner.wait()
    assert kernel.good_pass()["confirmed"], "a good pass confirms nothing"
    kernel.want()
    kernel.good_pass()
    metric = kernel.node.json("ip", "-j", "route", "show", "10.32.0.64/26")[0]["metric"]
    kernel.change(transport(peer.uid, NONE, 0))
    kernel.node.ip(f"route add blackhole 10.32.0.64/26 metric {metric}")
    report = kernel.change(transport(peer.uid, TUNNEL, 0))
    assert (report["confirmed"], report["refused_hop"]) == (True, kernel.next_hop(peer)), (
        f"the report of a refused route, {report}")
    step("only what the kernel has is confirmed")


def test_kernel_sealed():
    with Cluster(2, start=False) as rig:
        kernel, peer = KernelNode(rig.nodes[0], rig.logs), Peer(rig.nodes[1])
        kernel.peers = [peer]
        check_no_vxlan(kernel, peer)
        check_found(kernel, peer)
        check_standby(kernel, peer)
        check_confirmed(kernel, peer)
        kernel.driver.end()
