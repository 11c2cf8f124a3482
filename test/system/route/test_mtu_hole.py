# SPDX-License-Identifier: Apache-2.0
"""Weave's test 105: the way to n2 silently drops large outer packets, while every card says 1500.
Probes find the size that passes, and routes get it until the hole is closed."""

import pytest

from wefttest import Cluster, mtu, step, traffic, verdicts, wait_until
from wefttest.mtu import HOLE, HOLE_MTU

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25), pytest.mark.time_limit(400)]


def restart_changes_no_route(node, peer, pod):
    def is_measured():
        assert mtu.route_mtu(node, pod) == HOLE_MTU - 50, "the route's MTU after a restart"
        return verdicts.path_of(node, peer)["path"] == "small"

    node.agent.kill()
    node.agent.start()
    wait_until(is_measured, 90, "the restarted agent to measure the hole")
    step("a restart keeps the size")


def test_mtu_hole():
    with Cluster(3) as cluster:
        n1, n2, n3 = cluster.nodes
        mtu.cut_into_frames(cluster)
        a, b, c = cluster.attach_pods(1)
        cluster.wait_connected()
        ways = ((n1, b), (n3, b), (n2, a), (n2, c))
        cluster.underlay.nft(HOLE)
        assert traffic.ping(a, b.address, 1, "-s", 1400), "the hole lets a large packet pass"
        for node, pod in ways:
            mtu.wait_route(node, pod, HOLE_MTU - 50, 90)
        step("the routes through the hole have its size")
        assert mtu.route_mtu(n1, c) is None, "the MTU of a route beside the hole"
        mtu.assert_carries(a, b, HOLE_MTU - 50)
        mtu.assert_carries(b, c, HOLE_MTU - 50)
        mtu.assert_carries(a, c, 1450)
        step("large transfers and datagrams pass")
        n2.agent.kill()
        n2.agent.start()
        n2.agent.wait_log("path to n1 carries")
        step("an agent that starts behind the hole hears of its peers")
        restart_changes_no_route(n1, n2, b)
        cluster.underlay.nft("delete table bridge hole")
        for node, pod in ways:
            mtu.wait_route(node, pod, None, 90)
        mtu.assert_carries(a, b, 1450)
        step("full size again")
