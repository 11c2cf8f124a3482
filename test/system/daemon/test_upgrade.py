# SPDX-License-Identifier: Apache-2.0
"""Agents come and go under traffic: kill -9, SIGTERM, a replaced program, one node after the other
and all at once. No packet is lost, no connection is reset, and the kernel reports no change.
member/test_previous.py upgrades from the previous version."""

import os
import shutil

import pytest

from wefttest import Cluster
from wefttest.monitor import Monitor
from wefttest.traffic import Traffic, assert_all_answer, matrix

pytestmark = [pytest.mark.ci, pytest.mark.story, pytest.mark.cores(0.5)]

# As kube-proxy has it: a connection whose state conntrack loses is cut.
DROP_INVALID = """table inet kube-proxy {
    chain forward { type filter hook forward priority 0; ct state invalid drop; }
}
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(3) as made:
        pods = made.attach_pods(1)
        made.wait_connected()
        assert_all_answer(matrix(made, pods))
        for node in made.nodes:
            node.nft(DROP_INVALID)
        yield made


@pytest.fixture(scope="module")
def monitors(cluster):
    return [Monitor(node) for node in cluster.nodes]


@pytest.fixture(scope="module")
def traffic(cluster, monitors):
    n1, n2, _ = cluster.nodes
    with Traffic(n1.pods["n1-a"], n2.pods["n2-a"]) as running:
        yield running


def kill(node):
    node.agent.kill()


def stop(node):
    node.agent.stop()


def replace_program(node):
    """By rename, as a package does, while the old one runs."""
    path = f"{node.tools}/weftd"
    shutil.copy(path, f"{path}.new")
    os.rename(f"{path}.new", path)
    node.agent.stop()


@pytest.mark.parametrize("end", [kill, stop, replace_program])
def test_agents_end_and_return(cluster, traffic, end):
    for nodes in (*([node] for node in cluster.nodes), cluster.nodes):
        for node in nodes:
            end(node)
        traffic.stream.wait_more(100)
        for node in nodes:
            node.agent.start()
        for node in nodes:
            node.agent.wait_status(lambda status: status["state"] == "ready" and
                                   status["connections_up"], "ready and connected", seconds=90)
        traffic.stream.wait_more(200)


def test_traffic_is_unharmed(traffic):
    traffic.assert_unharmed()


def test_kernels_report_no_change(monitors):
    assert [monitor.end() for monitor in monitors] == [[], [], []]
