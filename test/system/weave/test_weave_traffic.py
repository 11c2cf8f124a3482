# SPDX-License-Identifier: Apache-2.0
"""The promises of Weave Net's tests of the data plane, by their numbers there. Number 105, large
packets, is in test_mtu.py."""

import pytest

from wefttest import Cluster, NotYet, step, traffic, wait_until
from wefttest.layout import OUTSIDE, RANGE

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

PORT = 8080


def must_talk(near, far):
    assert traffic.ping(near, far.address) is None, "ping"
    assert (traffic.ask(near, far.address, PORT, 1 << 20) ==
            {"name": far.name, "client": near.address, "echoed": 1 << 20}), "TCP"


def cross_hosts_100(near, far):
    """pods of two hosts talk, also after both agents restarted, and are counted"""
    must_talk(near, far)
    for pod in (near, far):
        pod.node.agent.stop()
        pod.node.agent.start()
        pod.node.agent.wait_ready()
        assert [p["ip"] for p in pod.node.agent.status("pods")["pods"]] == [pod.address], "pods"
    must_talk(near, far)


def expose_130(near, far):
    """hosts and pods reach each other without a command, and a restart adds no second address"""
    node = near.node
    assert len(node.state()["links"]["weft-vx"][3]) == 1, "addresses of the tunnel"
    assert traffic.ask(node, far.address, PORT)["client"] == node.overlay_address(), "the source"
    traffic.assert_all_answer([(node, near.address, "its pod"),
                           (near, node.overlay_address(), "its node"),
                           (far, node.overlay_address(), "another node")])


def rules(node):
    return sorted(item["rule"]["comment"] for item in node.weft_table() if "rule" in item)


def refresh_135(near, _):
    """all rules return after a flush, and pods reach the outside again"""
    node, before = near.node, rules(near.node)
    assert before, "there are no rules"
    for flush in ("flush table inet weft", "flush ruleset"):
        node.nft(flush)
        wait_until(lambda: rules(node) == before or NotYet(rules(node)), 30, f"after '{flush}'")
        assert traffic.ping(near, OUTSIDE) is None, "masquerade"


def create_191(near, far):
    """tunnel, routes and rules that were removed while the agent was dead are made again"""
    node, before = near.node, rules(near.node)
    node.agent.kill()
    node.ip(f"link del weft-vx\nlink set {near.host_end} down\nroute flush root {RANGE}")
    node.nft("flush ruleset")
    assert traffic.ping(near, far.address, 1), "a ping passes without a tunnel"
    node.agent.start()
    wait_until(lambda: traffic.ping(near, far.address, 1) is None, 30, "a ping")
    assert rules(node) == before, "rules"
    must_talk(near, far)


def test_weave_traffic():
    with Cluster(2) as cluster:
        near, far = cluster.attach_pods(1)
        cluster.wait_connected()
        traffic.start_server(far, "tcp", far.name, PORT)
        for case in (cross_hosts_100, expose_130, refresh_135, create_191):
            case(near, far)
            step(f"{case.__name__[-3:]}: {case.__doc__}")
