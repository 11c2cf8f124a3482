# SPDX-License-Identifier: Apache-2.0
"""Weave's test 105: the way to n2 silently drops large outer packets, while every card says 1500.
Probes find the size that passes, and routes get it until the hole is closed."""

import pytest

from wefttest import Cluster, mtu, traffic, verdicts, wait_until

pytestmark = [pytest.mark.story, pytest.mark.cores(0.15)]

INNER_MTU = mtu.HOLE_MTU - 50


@pytest.fixture(scope="module")
def cluster():
    with Cluster(3) as made:
        mtu.cut_into_frames(made)
        yield made


@pytest.fixture(scope="module")
def pods(cluster):
    made = cluster.attach_pods(1)
    cluster.wait_connected()
    return made


def wait_routes_through_hole(pods, size):
    a, b, c = pods
    for source, target in ((a, b), (c, b), (b, a), (b, c)):
        mtu.wait_route(source.node, target, size, 90)


def test_routes_through_the_hole_get_its_size(cluster, pods):
    a, b, c = pods
    cluster.underlay.nft(mtu.HOLE)
    assert traffic.ping(a, b.address, 1, "-s", 1400), "the hole lets a large packet pass"
    wait_routes_through_hole(pods, INNER_MTU)
    assert mtu.route_mtu(a.node, c) is None


def test_large_transfers_and_datagrams_pass(pods):
    a, b, c = pods
    mtu.assert_carries(a, b, INNER_MTU)
    mtu.assert_carries(b, c, INNER_MTU)
    mtu.assert_carries(a, c, 1450)


def test_agent_that_starts_behind_the_hole_hears_of_its_peers(cluster):
    n1, n2, _ = cluster.nodes
    n2.agent.restart(kill=True, ready=False)
    verdicts.wait_path(n2, n1, "small")


def test_restart_keeps_the_size(cluster, pods):
    def is_measured():
        assert mtu.route_mtu(n1, pods[1]) == INNER_MTU
        return verdicts.path_of(n1, n2)["path"] == "small"
    n1, n2, _ = cluster.nodes
    n1.agent.kill()
    n1.agent.start()
    wait_until(is_measured, 90, "the restarted agent to measure the hole")


def test_full_size_returns(cluster, pods):
    cluster.underlay.nft("delete table bridge hole")
    wait_routes_through_hole(pods, None)
    mtu.assert_carries(pods[0], pods[1], 1450)
