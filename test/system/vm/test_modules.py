# SPDX-License-Identifier: Apache-2.0
"""On a kernel that cannot load conntrack, NAT or fib: pods reach each other and cannot lie about
their address, status names the modules, and the rest begins to work when they are loaded."""

import os

import pytest

from wefttest import Cluster, step, traffic
from wefttest.layout import OUTSIDE
from wefttest.shared.vm_modules import wait_lacks, withhold
from wefttest.vm import guest

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(900),
              pytest.mark.guest(without=["nf_conntrack", "nft_fib"])]


class PlainCluster(Cluster):
    """The rig's NAT needs conntrack, too."""

    def make_nat(self, node):
        self.underlay.add_netns(f"nat-{node.name}")


def check_without(near, far):
    node = near.node
    wait_lacks(node, "nf_conntrack nft_ct nft_chain_nat nft_masq nft_fib_inet")
    traffic.assert_all_answer([(near, far.address, far.name), (far, near.address, near.name)], 20)
    near.ip("addr add 10.32.9.9/32 dev eth0")
    assert traffic.ping(near, far.address, 1, "-I", "10.32.9.9"), "a forged source was answered"
    assert node.drop_counters()["drop_spoofed_by_pod"] > 0, (
        "the table did not see the forged source")
    assert traffic.ping(near, OUTSIDE, 1), "the outside answers without masquerading"
    node.nft("table inet mine { chain fw { type filter hook forward priority 0; policy drop; }; }")
    node.agent.wait_log("2 rules for pods appended")
    traffic.assert_all_answer([(far, near.address, near.name)], 20)
    step("without the modules pods reach each other, and cannot lie")


def test_modules():
    with PlainCluster(2, default_via="eth0") as cluster:
        far, near = cluster.attach_pods(1)
        cluster.wait_connected(120)
        node = near.node
        check_without(near, far)
        withhold("nf_nat")
        command = wait_lacks(node, "-a nft_chain_nat nft_masq'")
        os.remove(guest.WITHHELD)
        node.run("sh", "-c", command)
        wait_lacks(node, "")
        traffic.assert_all_answer([(near, OUTSIDE, "the outside")], 20)
        near.detach()
        assert node.agent.count("kernel", "repaired") == 0, "repairs"
