# SPDX-License-Identifier: Apache-2.0
"""What operators do to the nodes of a real cluster, and how each step must end."""

import pytest

from wefttest import NotYet, step, wait_until
from wefttest.kube import faults, fleet, kubetest, networks, weft
from wefttest.layout import TOOLS

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(1500)]


def installed_anew(cluster, node, witness):
    """Same name and address, another disk and machine id."""
    blocks = fleet.blocks_of(node.name, node)
    assert blocks, f"{node.name} owns nothing"
    old = f"{node.name}.old-{weft.ask(node, 'status')['uid'][:8]}"
    fleet.remove_node(cluster, node)
    pod = fleet.join(cluster, node.name, node.address.split(".")[-1])
    assert fleet.blocks_of(old, witness.machine) == blocks, f"blocks of {old}"
    fleet.check_network(cluster, pod, witness)
    step("a node that was installed anew has its name, and fresh blocks")
    return pod


def state_lost(cluster, pod, witness):
    node = pod.machine
    uid = weft.ask(node, "status")["uid"]
    node.run("sh", "-c", "rm -r /var/lib/weft/*")
    faults.kill_in(node, "weftd")
    wait_until(lambda: "node.log" in node.run("ls", "/var/lib/weft"), 90, "the next agent")
    fleet.timed(lambda: (status := networks.status(node)) and status["uid"] == uid, 90,
                f"{node.name} is ready with its old key")
    assert pod.address in (p["ip"] for p in weft.ask(node, "pods")["pods"]), (
        "its pod is not adopted")
    fleet.check_network(cluster, pod, witness, fleet.start_pod(cluster, node))
    step("a node that lost /var/lib/weft has adopted its pods")


def deleted_without_agents(cluster, pod):
    node = pod.machine
    host_end, = (p["host_if"] for p in weft.ask(node, "pods")["pods"] if p["ip"] == pod.address)
    cluster.kubectl("-n", weft.NAMESPACE, "delete", "ds/weft", "--cascade=foreground")
    assert node.run("pidof", "weftd", check=False).stdout == "", "agents"
    cluster.kubectl("delete", "pod", pod.name, "--timeout=60s")
    assert host_end not in node.run("ip", "link"), f"{host_end} is left"
    weft.install(cluster)
    weft.wait_rolled_out(cluster)
    wait_until(lambda: pod.name not in node.run(f"{TOOLS}/weftctl", "pods"), 30, "its record goes")
    step("a pod that was deleted without an agent has left nothing")


def leader_gone(cluster):
    leader = weft.leader(cluster)
    cluster.power_off(leader)
    rebooted, other = cluster.nodes
    cluster.power_off(rebooted)
    cluster.power_on(rebooted)
    fleet.timed(lambda: weft.head(cluster)["node"] != leader.name, 60, "another node is the leader")
    fleet.wait_agent(rebooted)
    both = [fleet.start_pod(cluster, node) for node in (rebooted, other)]
    fleet.check_network(cluster, *both)
    step("a node that rebooted while the leader was off starts pods")
    fleet.delete_node(cluster, leader)
    fleet.check_network(cluster, fleet.join(cluster, "n4", 4), *both)
    step("a node joins after the leader was removed for good")


def only_named_leaders(cluster):
    weft.name_leaders(cluster, "n4")
    fleet.timed(lambda: (head := fleet.all_show_the_store(cluster)) and head["node"] == "n4"
                or NotYet(str(head)), 90, "the one control-plane node is the leader")


def all_gone(cluster):
    before = weft.head(cluster)
    old = list(cluster.nodes)
    owned = {node.name: fleet.blocks_of(node.name, node) for node in old}
    for node in old:
        cluster.power_off(node)
    for node in old:
        fleet.delete_node(cluster, node)
    new = [fleet.add_node(cluster, f"n{number}", number) for number in (5, 6)]
    for node in new:
        fleet.wait_agent(node)
    fleet.check_network(cluster, *(fleet.start_pod(cluster, node) for node in new))
    assert weft.head(cluster)["cluster"] == before["cluster"], "the cluster"
    assert {name: fleet.blocks_of(name, new[0]) for name in owned} == owned, "the old blocks"
    step("after all nodes were gone, new ones go on with the same ledger")


def run_steps():
    with fleet.installed(3) as cluster:
        leader = weft.leader(cluster)
        at_leader = fleet.start_pod(cluster, leader)
        pod = installed_anew(cluster, next(n for n in cluster.nodes if n is not leader), at_leader)
        state_lost(cluster, pod, at_leader)
        state_lost(cluster, at_leader, pod)
        deleted_without_agents(cluster, pod)
        leader_gone(cluster)
        only_named_leaders(cluster)
        all_gone(cluster)


def test_lives():
    kubetest.main(run_steps)
