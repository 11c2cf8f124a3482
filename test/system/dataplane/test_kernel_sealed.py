# SPDX-License-Identifier: Apache-2.0
"""What the kernel side does for a sealed peer (protocol.md 3.13), as far as that needs no
WireGuard. test/drivers/kernel_test.c stands in for the agent."""

import pytest

pytestmark = [pytest.mark.story, pytest.mark.cores(0.5)]

TUNNEL, WG, NONE = range(3)
TWIN = "98:00:00:00:0a:00"


def transport(uid, which, sealed):
    return f"transport {uid} {which} {sealed} 0 0"


def test_address_of_a_sealed_peer_sends_no_vxlan(kernel, peer):
    def expect(refused, why):
        before = kernel.node.drop_counters()["drop_vxlan_from_stranger"]
        peer.node.run("bash", "-c", f"echo >/dev/udp/{kernel.address}/6785")
        peer.node.run("ping", "-c1", "-W10", kernel.address)  # it comes behind that packet
        assert kernel.node.drop_counters()["drop_vxlan_from_stranger"] - before == refused, (
            f"refused VXLAN packets {why}")
        kernel.quiet_pass(why)

    kernel.apply()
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


def test_seal_is_found_without_a_device(kernel, peer):
    """As after a kill between the table and the routes."""
    kernel.apply(transport(peer.uid, NONE, 1))
    kernel.node.ip("route add 10.32.0.64/26 via 169.254.1.1 dev weft-vx onlink proto 87")
    assert kernel.driver.call("found") == f"10.32.0.64/26 {TUNNEL} 1 0;"
    kernel.good_pass()


def test_transport_without_its_device_has_no_standby_route(kernel, peer):
    kernel.apply(f"transport {peer.uid} {WG} 0 1 0")
    assert kernel.node.json("ip", "-j", "route", "show", "10.32.0.64/26") == []


def test_only_what_the_kernel_has_is_confirmed(kernel, peer):
    with kernel.table_taken():
        kernel.want(transport(peer.uid, NONE, 1))
        assert not kernel.make_pass()["confirmed"]
    assert kernel.good_pass()["confirmed"]
    kernel.apply()
    metric = kernel.node.json("ip", "-j", "route", "show", "10.32.0.64/26")[0]["metric"]
    kernel.change(transport(peer.uid, NONE, 0))
    kernel.node.ip(f"route add blackhole 10.32.0.64/26 metric {metric}")
    report = kernel.change(transport(peer.uid, TUNNEL, 0))
    assert (report["confirmed"], report["refused_hop"]) == (True, kernel.next_hop(peer))
