#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=mtu_hole time=400 needs=root
"""Weave's test 105: the way to n2 silently drops large outer packets, while every card says 1500.
Probes find the size that passes, and routes get it until the hole is closed."""

import rigroot  # noqa: F401 - test/rig's modules
import check
import mtu
import probe
import verdicts
from check import Cluster, must, must_equal, step
from space import wait_until

LIMIT = 1337
HOLE = f"""table bridge hole {{
    chain forward {{
        type filter hook forward priority 0
        iifname n2 ip length > {LIMIT} drop
        oifname n2 ip length > {LIMIT} drop
    }}
}}
"""


def restart_changes_no_route(node, peer, pod):
    def is_measured():
        must_equal(mtu.route_mtu(node, pod), LIMIT - 50, "the route's MTU after a restart")
        return verdicts.path_of(node, peer)["path"] == "small"

    node.agent.kill()
    node.agent.start()
    wait_until(is_measured, 90, "the restarted agent to measure the hole")
    step("a restart keeps the size")


def test():
    with Cluster(3) as cluster:
        n1, n2, n3 = cluster.nodes
        mtu.cut_into_frames(cluster)
        a, b, c = cluster.attach_pods(1)
        cluster.wait_connected()
        ways = ((n1, b), (n3, b), (n2, a), (n2, c))
        cluster.underlay.nft(HOLE)
        must(probe.ping(a, b.address, 1, "-s", 1400), "the hole lets a large packet pass")
        for node, pod in ways:
            mtu.wait_route(node, pod, LIMIT - 50, 90)
        step("the routes through the hole have its size")
        must_equal(mtu.route_mtu(n1, c), None, "the MTU of a route beside the hole")
        mtu.must_carry(a, b, LIMIT - 50)
        mtu.must_carry(b, c, LIMIT - 50)
        mtu.must_carry(a, c, 1450)
        step("large transfers and datagrams pass")
        n2.agent.kill()
        n2.agent.start()
        n2.agent.wait_log("path to n1 carries")
        step("an agent that starts behind the hole hears of its peers")
        restart_changes_no_route(n1, n2, b)
        cluster.underlay.nft("delete table bridge hole")
        for node, pod in ways:
            mtu.wait_route(node, pod, None, 90)
        mtu.must_carry(a, b, 1450)
        step("full size again")


if __name__ == "__main__":
    check.main(test)
