# SPDX-License-Identifier: Apache-2.0
"""A node with pods loses power: new namespaces, an empty /run, the same disk. It is then exactly as
it was before its first pod. The runtime's DELs of the old pods succeed before the agent runs, after
that, and when new pods have their addresses and namespaces' paths. test_restart.py watches the
other nodes during a reboot."""

import pytest

from wefttest import Cluster, step, traffic
from wefttest.inventory import Inventory
from wefttest.shared.pod_bandwidth import skip_without_shaping
from wefttest.shared.pod_sweep import CONFIGS

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]


def replace(node, old):
    config = CONFIGS[old.name]
    return node.pod(old.name).attach({**config, "args": {"cni": {"ips": [old.address]}}})


def delete(pods, when):
    """Runtimes pass the old path, or none if they have seen that it is gone."""
    for pod in pods:
        for path in (pod.path, ""):
            assert pod.cni("DEL", CONFIGS[pod.name], CNI_NETNS=path) == (0, None), (
                f"DEL of {pod.name} with CNI_NETNS='{path}' {when}")


def test_reboot():
    with Cluster(2) as cluster:
        node, far = cluster.nodes[1], cluster.nodes[0].pod("far").attach()
        skip_without_shaping(node)
        cluster.wait_connected()
        inventory = Inventory(node)
        empty = inventory.take()
        old = [node.pod(name).attach(config) for name, config in CONFIGS.items()]
        for part in ("records", "node", "shaping", "rules", "agent"):
            assert inventory.differs(part, empty[part]), f"the inventory sees no pod in: {part}"
        cluster.power_off(node)
        cluster.power_on(node)
        delete(old, "before the agent runs")
        cluster.start_agent(node)
        node.agent.wait_ready()
        inventory.wait_for(empty, "after the reboot")
        delete(old, "after the reboot")
        inventory.wait_for(empty, "after the DELs")
        step("nothing of the old pods is left, and their DELs succeed")
        new = [replace(node, pod) for pod in old]
        assert [pod.address for pod in new] == [pod.address for pod in old], "the addresses"
        traffic.assert_all_answer([(pod, far.address, far.name) for pod in new])
        delete(old, "when new pods run")
        traffic.assert_all_answer([(pod, far.address, far.name) for pod in new])
        assert (sorted(pod["container_id"] for pod in node.agent.status("pods")["pods"]) ==
                sorted(pod.container_id for pod in new)), "pods after the late DELs"
        step("late DELs spare the new pods")
