#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=firewall-dual time=180 needs=root
"""Pods' IPv6 passes a policy of drop as their IPv4 does, and a chain that drops it is named."""

import rigroot  # noqa: F401 - test/rig's modules
import check
import dual
import probe
from check import must, must_equal, step
from firewalls import (DOCKER, MARK, complaint, load, own_table, wait_complaint, wait_no_complaint,
                       wait_ours)


def check_opened(near, far, how, rules, count):
    node = near.node
    load(node, how, rules)
    wait_ours(node, count)
    for source, address in ((near, far.address6), (far, near.address6), (near, dual.OUTSIDE)):
        dual.reach(source, address)
    must_equal(complaint(node), "", f"the complaint about an opened chain of {how}")
    if how != "nft":
        must_equal(node.run(f"{how}-save").count(MARK), count, f"Weft's rules as {how} reads them")
    node.nft(own_table("meta nfproto ipv6 drop", "accept", "inet other"))
    node.run("sh", "-ec", wait_complaint(node, "ip6 saddr"))
    wait_no_complaint(node)
    node.nft("flush ruleset")
    step(how)


def test():
    with dual.DualCluster(2) as cluster:
        far, near = cluster.attach_pods(1)
        dual.reach(near, far.address6)
        check_opened(near, far, "nft", own_table(), 7)
        check_opened(near, far, "ip6tables-nft", DOCKER, 4)
        load(near.node, "ip6tables-legacy", DOCKER)
        command = wait_complaint(near.node, "ip6tables-legacy")
        must(probe.ping(near, far.address6, 1), "IPv6 passes a chain that drops it")
        near.node.run("sh", "-ec", command)
        wait_no_complaint(near.node)
        dual.reach(near, far.address6)


if __name__ == "__main__":
    check.main(test)
