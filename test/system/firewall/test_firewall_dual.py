# SPDX-License-Identifier: Apache-2.0
"""Pods' IPv6 passes a policy of drop as their IPv4 does, and a chain that drops it is named."""

import pytest

from wefttest import dual, step, traffic
from wefttest.firewalls import (
    DOCKER,
    MARK,
    complaint,
    load,
    own_table,
    wait_complaint,
    wait_no_complaint,
    wait_ours,
)

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]


def check_opened(near, far, how, rules, count):
    node = near.node
    load(node, how, rules)
    wait_ours(node, count)
    for source, address in ((near, far.address6), (far, near.address6), (near, dual.OUTSIDE)):
        dual.reach(source, address)
    assert complaint(node) == "", f"the complaint about an opened chain of {how}"
    if how != "nft":
        assert node.run(f"{how}-save").count(MARK) == count, f"Weft's rules as {how} reads them"
    node.nft(own_table("meta nfproto ipv6 drop", "accept", "inet other"))
    node.run("sh", "-ec", wait_complaint(node, "ip6 saddr"))
    wait_no_complaint(node)
    node.nft("flush ruleset")
    step(how)


def test_firewall_dual():
    with dual.DualCluster(2) as cluster:
        far, near = cluster.attach_pods(1)
        dual.reach(near, far.address6)
        check_opened(near, far, "nft", own_table(), 7)
        check_opened(near, far, "ip6tables-nft", DOCKER, 4)
        load(near.node, "ip6tables-legacy", DOCKER)
        command = wait_complaint(near.node, "ip6tables-legacy")
        assert traffic.ping(near, far.address6, 1), "IPv6 passes a chain that drops it"
        near.node.run("sh", "-ec", command)
        wait_no_complaint(near.node)
        dual.reach(near, far.address6)
