# SPDX-License-Identifier: Apache-2.0
"""Pods' IPv6 passes a policy of drop as their IPv4 does, and a chain that drops it is named."""

import pytest

from wefttest import dual, traffic
from wefttest.firewalls import (
    DOCKER,
    MARK,
    load,
    own_fault,
    own_table,
    wait_no_own_fault,
    wait_ours,
    wait_own_fault,
)

pytestmark = pytest.mark.cores(0.15)


@pytest.fixture(scope="module")
def pods():
    with dual.DualCluster(2) as cluster:
        far, near = cluster.attach_pods(1)
        dual.reach(near, far.address6)
        yield far, near


@pytest.mark.parametrize("how, rules, count", [
    pytest.param("nft", own_table(), 7, id="nft"),
    pytest.param("ip6tables-nft", DOCKER, 4, id="ip6tables-nft")])
def test_policy_of_drop_is_opened_and_a_rule_is_named(node, near, far, how, rules, count):
    load(node, how, rules)
    wait_ours(node, count)
    for source, address in ((near, far.address6), (far, near.address6), (near, dual.OUTSIDE)):
        dual.reach(source, address)
    assert own_fault(node) is None
    if how != "nft":
        assert node.run(f"{how}-save").count(MARK) == count

    node.nft(own_table("meta nfproto ipv6 drop", "accept", "inet other"))
    node.run("sh", "-ec", wait_own_fault(node, "ip6 saddr"))
    wait_no_own_fault(node)
    node.nft("flush ruleset")


def test_legacy_chain_is_named_with_a_command_that_opens_it(node, near, far):
    load(node, "ip6tables-legacy", DOCKER)
    command = wait_own_fault(node, "ip6tables-legacy")
    assert traffic.ping(near, far.address6, 1), "IPv6 passes a chain that drops it"
    node.run("sh", "-ec", command)
    wait_no_own_fault(node)
    dual.reach(near, far.address6)
