# SPDX-License-Identifier: Apache-2.0
"""A node with pods loses power, and comes back with an empty /run and the same disk. The runtime
may send the DELs of the old pods at any time. daemon/test_restart.py watches the other nodes."""

import pytest

from wefttest import traffic
from wefttest.capabilities import CONFIGS, skip_without_shaping
from wefttest.inventory import Inventory

pytestmark = [pytest.mark.story, pytest.mark.cores(0.25)]


@pytest.fixture(scope="module")
def node(cluster):
    """It is not the leader."""
    skip_without_shaping(cluster.nodes[1])
    return cluster.nodes[1]


@pytest.fixture(scope="module")
def far(cluster):
    return cluster.nodes[0].pod("far").attach()


@pytest.fixture(scope="module")
def empty(node, far):
    """The node before its first pod."""
    return Inventory(node).take()


@pytest.fixture(scope="module")
def old_pods(node, empty):
    pods = [node.pod(name).attach(config) for name, config in CONFIGS.items()]
    for part in ("records", "node", "shaping", "rules", "agent"):
        assert Inventory(node).differs(part, empty[part]), f"the inventory sees no pod in: {part}"
    return pods


def delete(pods):
    """Runtimes pass the old path, or none if they have seen that it is gone."""
    for pod in pods:
        for path in (pod.path, ""):
            assert pod.cni("DEL", CONFIGS[pod.name], CNI_NETNS=path) == (0, None)


def test_del_succeeds_before_the_agent_runs(cluster, node, old_pods):
    cluster.power_off(node)
    cluster.power_on(node)
    delete(old_pods)


def test_nothing_is_left_of_the_old_pods(node, empty, old_pods):
    node.agent.restart()
    Inventory(node).wait_for(empty, "after the reboot")
    delete(old_pods)
    Inventory(node).wait_for(empty, "after the DELs")


def test_late_del_spares_a_pod_with_the_same_address_and_path(node, far, old_pods):
    new = [node.pod(old.name).attach({**CONFIGS[old.name], "args": {"cni": {"ips": [old.address]}}})
           for old in old_pods]
    assert [pod.address for pod in new] == [pod.address for pod in old_pods]
    pairs = [(pod, far.address, far.name) for pod in new]
    traffic.assert_all_answer(pairs)
    delete(old_pods)
    traffic.assert_all_answer(pairs)
    assert (sorted(pod["container_id"] for pod in node.agent.status("pods")["pods"]) ==
            sorted(pod.container_id for pod in new))
