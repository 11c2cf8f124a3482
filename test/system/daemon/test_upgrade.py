# SPDX-License-Identifier: Apache-2.0
"""Agents come and go under traffic: kill -9, SIGTERM, a replaced program, one node after the other
and all at once. No packet is lost, no connection is reset, and the kernel reports no change.
test_previous.py upgrades from the previous version."""

import os
import shutil

import pytest

from wefttest import Cluster, step
from wefttest.monitor import Monitor
from wefttest.traffic import Traffic, assert_all_answer, matrix

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

# As kube-proxy has it: a connection whose state conntrack loses is cut.
DROP_INVALID = """table inet kube-proxy {
    chain forward { type filter hook forward priority 0; ct state invalid drop; }
}
"""


def replace_program(cluster, node):
    """By rename, as a package does, while the old one runs."""
    path = os.path.join(cluster.tools, "weftd")
    shutil.copy(path, path + ".new")
    os.rename(path + ".new", path)
    node.agent.stop()


def come_and_go(cluster, traffic):
    for end in (lambda node: node.agent.kill(), lambda node: node.agent.stop(),
                lambda node: replace_program(cluster, node)):
        for nodes in (*([node] for node in cluster.nodes), cluster.nodes):
            for node in nodes:
                end(node)
            traffic.stream.wait_more(100)
            for node in nodes:
                node.agent.start()
            for node in nodes:
                node.agent.wait_ready()
                node.agent.wait_log("connection to")
            traffic.stream.wait_more(200)


def test_upgrade():
    with Cluster(3) as cluster:
        pods = cluster.attach_pods(1)
        cluster.wait_connected()
        assert_all_answer(matrix(cluster, pods))
        for node in cluster.nodes:
            node.nft(DROP_INVALID)
        for pod in pods:
            pod.node.wait_in_flowtable(pod)
        monitors = [Monitor(node) for node in cluster.nodes]
        with Traffic(pods[0], pods[1]) as traffic:
            come_and_go(cluster, traffic)
            step(traffic.assert_unharmed())
        for monitor in monitors:
            assert monitor.end() == [], f"changes on {monitor.node.name}"
