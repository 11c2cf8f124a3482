# SPDX-License-Identifier: Apache-2.0
"""The promises of Weave Net's tests of the data plane, by their numbers there. Number 105, large
packets, is in route/test_mtu_hole.py."""

import pytest

from wefttest import Cluster, NotYet, traffic, wait_until
from wefttest.layout import OUTSIDE, RANGE

pytestmark = pytest.mark.cores(0.25)

PORT = 8080


@pytest.fixture(scope="module")
def pods():
    with Cluster(2) as cluster:
        made = cluster.attach_pods(1)
        cluster.wait_connected()
        with traffic.serving(made[1:], PORT):
            yield made


def assert_connects(near, far):
    assert traffic.ping(near, far.address) is None
    assert (traffic.ask(near, far.address, PORT, 1 << 20) ==
            {"name": far.name, "client": near.address, "echoed": 1 << 20})


def rules(node):
    return sorted(item["rule"]["comment"] for item in node.weft_table() if "rule" in item)


def test_100_pods_of_two_hosts_connect_also_after_restarts(pods):
    assert_connects(*pods)
    for pod in pods:
        pod.node.agent.restart()
        assert [row["ip"] for row in pod.node.agent.status("pods")["pods"]] == [pod.address]
    assert_connects(*pods)


def test_130_hosts_and_pods_reach_each_other_without_a_command(pods):
    near, far = pods
    node, own = near.node, near.node.overlay_address()
    assert node.state()["links"]["weft-vx"][3] == [(own, 32)]
    assert traffic.ask(node, far.address, PORT)["client"] == own
    traffic.assert_all_answer([(node, near.address, "its pod"), (near, own, "its node"),
                               (far, own, "another node")])


@pytest.mark.parametrize("flush", ["flush table inet weft", "flush ruleset"])
def test_135_rules_return_after_a_flush(pods, flush):
    node, before = pods[0].node, rules(pods[0].node)
    assert before
    node.nft(flush)
    wait_until(lambda: rules(node) == before or NotYet(rules(node)), 30, "all rules")
    assert traffic.ping(pods[0], OUTSIDE) is None


def test_191_start_recreates_tunnel_routes_and_rules(pods):
    near, far = pods
    node, before = near.node, rules(near.node)
    node.agent.kill()
    node.ip(f"link del weft-vx\nlink set {near.host_end} down\nroute flush root {RANGE}")
    node.nft("flush ruleset")
    assert traffic.ping(near, far.address, 1), "a ping passes without a tunnel"
    node.agent.start()
    wait_until(lambda: traffic.ping(near, far.address, 1) is None, 30, "a ping")
    assert rules(node) == before
    assert_connects(near, far)
