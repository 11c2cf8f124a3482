# SPDX-License-Identifier: Apache-2.0
"""A card's MTU is lowered and raised under traffic, also while no agent runs; jumbo nodes beside
others. No agent can change a running pod's interface, so ICMP and the MSS clamp tell the pod."""

import pytest

from wefttest import Cluster, NotYet, mtu, place, wait_until
from wefttest.traffic import Traffic

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.cores(0.25)]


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


def changes(node):
    return node.agent.count("counters", "mtu_changes")


def warns_of_pods(node):
    return any("ICMP" in text for text in node.agent.warnings("underlay"))


def test_lowered_and_raised_under_traffic(cluster, pods):
    (n1, n2, n3), (a, b, c) = cluster.nodes, pods
    with Traffic(a, b) as there:
        mtu.set_card(cluster, n2, 1300)
        mtu.wait_tunnel(n2, 1250)
        for node in (n1, n3):
            mtu.wait_route(node, b, 1250)
        there.stream.wait_more(200)
        assert [mtu.route_mtu(n2, a), mtu.route_mtu(n1, c)] == [None, None]
        mtu.assert_carries(a, b, 1250)
        mtu.assert_carries(b, c, 1250)
        assert warns_of_pods(n2) and not warns_of_pods(n1), "status names the pods that are larger"
        small = n2.pod("small").attach()
        assert [p.link("eth0")["mtu"] for p in (small, b)] == [1250, 1450], "a new, an old pod"
        mtu.assert_carries(b, small, 1250)
        mtu.set_card(cluster, n2, 1500)
        mtu.wait_tunnel(n2, 1450)
        for node in (n1, n3):
            mtu.wait_route(node, b, None)
        mtu.assert_carries(a, b, 1450)
        mtu.assert_carries(a, small, 1250)
        there.assert_unharmed()
    assert [changes(n1), changes(n2), warns_of_pods(n2)] == [0, 2, False]
    assert "addrgenmode eui64" not in n2.run("ip", "-d", "link", "show", "weft-vx"), (
        "the tunnel has the host's IPv6 setting since it passed 1280")


def test_lowered_while_the_agent_is_away(cluster, pods):
    (n1, n2, _), (a, b, _) = cluster.nodes, pods
    n2.agent.kill()
    mtu.set_card(cluster, n2, 1400)
    n2.agent.start()
    mtu.wait_tunnel(n2, 1350)
    mtu.wait_route(n1, b, 1350)
    mtu.assert_carries(b, a, 1350)


@pytest.mark.parametrize("wrong", ["mtu 1400", "", "mtu lock 1350", "mtu 1350 advmss 500"])
def test_mtu_of_a_route_is_repaired(pods, wrong):
    def route():
        return node.run("ip", "route", "get", "fibmatch", pods[1].address).strip()
    node = pods[0].node
    right = route()
    node.ip(f"route replace {right.replace('mtu 1350', wrong)}")
    wait_until(lambda: route() == right or NotYet(route()), 30, "the repair")


def test_mtu_of_a_route_outlives_a_restart(cluster):
    node, before = cluster.nodes[0], cluster.nodes[0].state()
    node.agent.restart(kill=True)
    node.agent.wait_adopted_unchanged()
    place.fail_on_difference(before, node.state(), "a restart")


def test_jumbo_frames_only_between_jumbo_nodes(cluster, pods):
    n1, n2, n3 = cluster.nodes
    for node, card in ((n1, 9000), (n2, 1500), (n3, 9000)):
        mtu.set_card(cluster, node, card)
        mtu.wait_tunnel(node, card - 50)
    first, third = (node.pod("jumbo").attach() for node in (n1, n3))
    for node, pod, limit in ((n1, pods[1], 1450), (n3, pods[1], 1450), (n1, third, None),
                             (n3, first, None), (n2, first, None)):
        mtu.wait_route(node, pod, limit)
    mtu.assert_carries(first, third, 8950)
    mtu.assert_carries(first, pods[1], 1450)
    mtu.assert_carries(pods[1], third, 1450)
    mtu.assert_carries(first, pods[2], 1450)  # an old pod on a jumbo node


def test_no_change_was_taken_for_drift(cluster):
    assert [node.agent.count("kernel", "repaired") for node in cluster.nodes[1:]] == [0, 0]
