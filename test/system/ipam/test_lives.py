# SPDX-License-Identifier: Apache-2.0
"""One name through the lives of its machine (protocol.md 3.3, 3.5): the disk is lost under a pod,
address and name change, and another machine takes the name."""

import re

import pytest

from wefttest import Cluster, wait_until
from wefttest.addresses import assert_unique, reach
from wefttest.layout import UNDERLAY
from wefttest.ledger import wait_leader
from wefttest.screens import masked

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.cores(0.1)]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(2, managers=True) as made:
        made.wait_connected()
        yield made


@pytest.fixture(scope="module")
def witness(cluster):
    return cluster.nodes[0].add_pod("witness")


def uids_by_name(peers):
    return {peer["name"]: peer["uid"] for peer in peers["peers"]}


def echoes_received(node):
    names, values = [line.split() for line in node.run("cat", "/proc/net/snmp").splitlines()
                     if line.startswith("Icmp:")]
    return values[names.index("InEchos")]


def test_deleted_state_directory_costs_no_block_and_no_pod(cluster, witness):
    n2 = cluster.nodes[1]
    old, before = n2.add_pod("old"), n2.overlay_address()
    n2.agent.kill()
    n2.forget_disk()
    n2.agent.restart()
    assert n2.overlay_address() == before
    assert n2.add_pod("new").address != old.address
    reach(witness, old)
    assert old.check() == (0, None)


def test_reboot_with_another_address_keeps_blocks(cluster, witness):
    n2 = cluster.nodes[1]
    before = n2.overlay_address()
    cluster.power_off(n2)
    n2.address = f"{UNDERLAY}.99"
    cluster.power_on(n2)
    cluster.start_agent(n2)
    n2.agent.wait_ready()
    reach(witness, n2.add_pod("moved"))
    assert n2.overlay_address() == before


@pytest.mark.parametrize("index", [0, 1], ids=["leader", "member"])
def test_node_changes_its_name_and_back(cluster, index):
    node, other = cluster.nodes[index], cluster.nodes[1 - index]
    uid = node.agent.status()["uid"]
    for name in ("renamed", node.name):
        node.agent.restart(*node.agent.options, "--name", name)
        other.agent.wait_status(lambda peers: uids_by_name(peers).get(name) == uid, name, "peers")


def test_another_machine_gets_the_name_only_after_the_first_has_stopped(cluster, witness):
    n1, n2 = cluster.nodes
    successor = cluster.add_node(3)
    successor.start_agent_as(n2)
    successor.agent.wait_fault("duplicate-name")
    n2.agent.kill()
    n1.agent.wait_status(lambda leader: "--force" in leader["advice"], "the advice", "leader")
    n1.weftctl("leader", "move", "--force")
    successor.agent.wait_ready()
    reach(witness, successor.add_pod("successor"))
    reach(witness, n2.pods["moved"])


def test_forget_needs_a_terminal_or_yes(cluster, screen):
    n1 = cluster.nodes[0]
    old, = (name for name in uids_by_name(n1.weftctl_json("peers")) if name.startswith("n2.old-"))
    refusal = n1.weftctl_refusal("forget", old, stdin="y\n")
    screen(re.sub(r"\(\w+\)", "(STATE)", masked(refusal.replace(old, "n2.old-ID")), count=1))
    n1.weftctl("forget", old, "--yes")


def test_forgotten_machine_returns_and_isolates_its_pod(cluster, screen):
    n2 = cluster.nodes[1]
    pod = n2.pods["moved"]
    reach(pod, n2)
    wait_leader(cluster.nodes[:1], state="alive")
    cluster.nodes[0].invite(n2)
    n2.agent.start()
    n2.agent.wait_status(lambda listed: [one["state"] for one in listed["pods"]] ==
                         ["foreign block"], "an isolated pod", "pods")
    wait_until(lambda: not n2.run("ip", "route", "show", pod.address), 30, "its route to go")
    before = echoes_received(n2)
    pod.run("ping", "-c", "1", "-w", "1", n2.address, check=False)
    assert echoes_received(n2) == before
    code, error = pod.check()
    assert code
    screen(error["msg"].replace(pod.address, "ADDRESS"))
    pod.remove()
    assert pod.check()[0], "CHECK finds a deleted pod"


def test_forgotten_node_is_refused_and_stays_in_the_history(cluster):
    n1, _, successor = cluster.nodes
    address = successor.overlay_address()
    n1.weftctl("forget", "n2", "--yes")
    successor.agent.wait_status(lambda status: status["state"] == "refused", "the refusal")
    history = n1.weftctl("who", address)
    assert "UTC" in history and "weftctl forget" in history
    assert_unique(cluster.nodes)
