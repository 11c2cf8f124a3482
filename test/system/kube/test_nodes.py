# SPDX-License-Identifier: Apache-2.0
"""What operators do to the nodes of a real cluster, and how each step must end."""

import pytest

from wefttest import wait_until
from wefttest.kube import nodes, weft
from wefttest.kube.kubernetes import WAIT_S

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(900)]


@pytest.fixture(scope="module")
def kube():
    with weft.installed(3, "nftables") as made:
        yield made


@pytest.fixture(scope="module")
def pod_on(kube):
    """A pod on the "leader". The first test adds one on a "follower"."""
    return {"leader": nodes.start_pod(kube, weft.leader(kube))}


def agent_pods(node):
    return node.agent.status("pods")["pods"]


def test_reinstalled_node_gets_its_name_and_fresh_blocks(kube, pod_on):
    """It has the same name and address, and another disk and machine id."""
    leader = pod_on["leader"].node
    node = next(node for node in kube.nodes if node is not leader)
    blocks, uid = nodes.blocks_of(node.name, node), node.agent.status()["uid"]
    nodes.remove(kube, node)
    pod_on["follower"] = nodes.join(kube, node.name)
    assert blocks and nodes.blocks_of(f"{node.name}.old-{uid[:8]}", leader) == blocks
    nodes.assert_connected(kube, *pod_on.values())


@pytest.mark.parametrize("role", ["follower", "leader"])
def test_node_that_lost_its_state_adopts_its_pods(kube, pod_on, role):
    pod, node = pod_on[role], pod_on[role].node
    uid = node.agent.status()["uid"]
    node.run("sh", "-c", "rm -r /var/lib/weft/*")
    node.agent.signal_in_pod("KILL")
    wait_until(lambda: "node.log" in node.run("ls", "/var/lib/weft"), WAIT_S, "the next agent")
    wait_until(lambda: (status := node.agent.ready_status()) and status["uid"] == uid, WAIT_S,
               f"{node.name} is ready with its old key")
    assert pod.address in [one["ip"] for one in agent_pods(node)]
    nodes.assert_connected(kube, *pod_on.values(), nodes.start_pod(kube, node))


def test_pod_deleted_without_agents_leaves_nothing(kube, pod_on):
    pod, node = pod_on["follower"], pod_on["follower"].node
    host_end, = (one["host_if"] for one in agent_pods(node) if one["ip"] == pod.address)
    kube.kubectl("-n", "weft", "delete", "ds/weft", "--cascade=foreground")
    assert node.run("pidof", "weftd", check=False).stdout == ""
    kube.kubectl("delete", "pod", pod.name)
    assert host_end not in node.run("ip", "link")
    weft.install(kube)
    wait_until(lambda: f"default/{pod.name}" not in [one["pod"] for one in agent_pods(node)], 120,
               "its record goes")


def test_lead_moves_while_another_node_reboots(kube):
    leader = weft.leader(kube)
    kube.power_off(leader)
    rebooted, _ = kube.nodes
    kube.power_off(rebooted)
    kube.power_on(rebooted)
    wait_until(lambda: weft.head(kube)["node"] != leader.name, WAIT_S, "another node leads",
               poll_s=1)
    both = nodes.start_pod_on_each(kube)
    nodes.assert_connected(kube, *both)
    nodes.delete(kube, leader)
    nodes.assert_connected(kube, nodes.join(kube, "n4"), *both)


def test_only_control_plane_node_takes_the_lead(kube):
    weft.name_leaders(kube, "n4")
    nodes.wait_all_follow_store(kube, lambda head: head["node"] == "n4", "all follow n4")


def test_new_nodes_keep_the_ledger_after_all_were_gone(kube):
    old_head, old_nodes = weft.head(kube), list(kube.nodes)
    old_blocks = {node.name: nodes.blocks_of(node.name, node) for node in old_nodes}
    for node in old_nodes:
        kube.power_off(node)
    for node in old_nodes:
        nodes.delete(kube, node)
    for name in ("n5", "n6"):
        nodes.add(kube, name)
    nodes.assert_connected(kube, *nodes.start_pod_on_each(kube))
    assert weft.head(kube)["cluster"] == old_head["cluster"]
    assert {name: nodes.blocks_of(name, kube.nodes[0]) for name in old_blocks} == old_blocks
