# SPDX-License-Identifier: Apache-2.0
"""On a kernel that cannot load conntrack, NAT or fib: pods reach each other and cannot lie about
their address, status names the modules, and the rest begins to work when they are loaded."""

import pytest

from wefttest import Cluster, firewalls, traffic
from wefttest.layout import OUTSIDE
from wefttest.vm import modules

pytestmark = [pytest.mark.slow, pytest.mark.story,
              pytest.mark.guest(without=["nf_conntrack", "nft_fib"])]


class PlainCluster(Cluster):
    """The rig's NAT needs conntrack, too."""

    def make_nat(self, node):
        self.underlay.add_netns(f"nat-{node.name}")


@pytest.fixture(scope="module")
def pods():
    with PlainCluster(2, default_via="eth0") as cluster:
        far, near = cluster.attach_pods(1)
        cluster.wait_connected(120)
        yield near, far


def test_status_names_the_modules(pods):
    modules.wait_missing(pods[0].node, "nf_conntrack nft_ct nft_chain_nat nft_masq nft_fib_inet")


def test_pods_reach_each_other_but_not_the_outside(pods):
    near, far = pods
    traffic.assert_all_answer([(near, far.address, far.name), (far, near.address, near.name)], 20)
    assert traffic.ping(near, OUTSIDE, 1), "the outside answers without masquerading"


def test_forged_source_is_dropped(pods):
    near, far = pods
    near.ip("addr add 10.32.9.9/32 dev eth0")
    assert traffic.ping(near, far.address, 1, "-I", "10.32.9.9"), "a forged source was answered"
    assert near.node.drop_counters()["drop_spoofed_by_pod"] > 0


def test_firewall_of_the_host_is_opened(pods):
    near, far = pods
    near.node.nft("table inet mine { chain fw { type filter hook forward priority 0; "
                  "policy drop; }; }")
    firewalls.wait_ours(near.node, 2)
    traffic.assert_all_answer([(far, near.address, near.name)], 20)


def test_masquerading_begins_with_its_modules(pods):
    near, _ = pods
    modules.withhold("nf_nat")
    modules.load_as_told(near.node, modules.wait_missing(near.node, "-a nft_chain_nat nft_masq'"))
    traffic.assert_all_answer([(near, OUTSIDE, "the outside")], 20)
    near.detach()
    assert near.node.agent.status()["kernel"]["repaired"] == 0
