# SPDX-License-Identifier: Apache-2.0
"""One name through the lives of its machine (protocol.md 3.3, 3.5): the disk is lost under a pod,
address and name change, and another machine takes the name."""

import pytest

from wefttest import Cluster, NotYet, step, wait_until
from wefttest.addresses import assert_unique, reach
from wefttest.layout import UNDERLAY

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.cores(0.25),
              pytest.mark.time_limit(400)]


def lose_disk(node, witness):
    pod, before = node.pod("old").attach(), node.overlay_address()
    node.agent.kill()
    node.forget_disk()
    node.agent.start()
    node.agent.wait_ready(90)
    assert node.overlay_address() == before, "the node address"
    assert node.pod("new").attach().address != pod.address, "an address was given twice"
    reach(witness, pod)
    assert pod.check() == (0, None), "CHECK"
    step("a node whose state directory is deleted keeps block and pod")


def reboot_elsewhere(rig, node, witness):
    before = node.overlay_address()
    rig.power_off(node)
    node.address = f"{UNDERLAY}.99"
    rig.power_on(node)
    rig.start_agent(node)
    node.agent.wait_ready(90)
    reach(witness, node.pod("moved").attach())
    assert node.overlay_address() == before, "the node address"
    step("after a reboot with another address the node serves from its blocks")


def names_of(node):
    return {peer["name"]: peer["uid"] for peer in node.agent.status("peers")["peers"]}


def rename(node, other):
    uid = node.agent.status()["uid"]
    for name in ("renamed", node.name):
        node.agent.stop()
        node.agent.start(*node.agent.options, "--name", name)
        node.agent.wait_ready()
        wait_until(lambda name=name: names_of(other).get(name) == uid, 30, "the new name")
    step(f"{node.name} has changed its name, and changed it back")


def replace(rig, leader, node, witness):
    old_name = f"n2.old-{node.agent.status()['uid'][:8]}"
    successor = rig.add_node(3)
    successor.agent.start(*[successor.address if word == node.address else word
                       for word in node.agent.options])
    successor.agent.wait_log("in use by the running node")
    node.agent.kill()
    wait_until(lambda: "hears no other member" in str(leader.agent.status()), 30, "the warning")
    leader.run("weftctl", "leader", "move", "--force")
    successor.agent.wait_ready(90)
    reach(witness, successor.pod("successor").attach())
    reach(witness, node.pods["moved"])
    done = leader.run("weftctl", "forget", old_name, stdin="y\n", check=False)
    assert done.returncode == 1 and "owns 4 blocks" in done.stderr, done.stderr
    said = leader.run("weftctl", "forget", old_name, "--yes")
    step(f"another machine has the name:\n{done.stderr}{said}")


def echoes_received(node):
    names, values = [line.split() for line in node.run("cat", "/proc/net/snmp").splitlines()
                     if line.startswith("Icmp:")]
    return values[names.index("InEchos")]


def come_back(node):
    pod = node.pods["moved"]
    reach(pod, node)
    node.agent.start()
    node.agent.wait_log("isolated")
    wait_until(lambda: not node.run("ip", "route", "show", pod.address).strip()
               or NotYet("it is there"), 30, "the pod's route to go", [node.agent.process])
    before = echoes_received(node)
    pod.run("ping", "-c", "1", "-w", "1", node.address, check=False)
    assert echoes_received(node) == before, "packets from the isolated pod"
    code, result = pod.check()
    assert code and "has lost the block" in result["msg"], f"CHECK answers {result}"
    pod.remove()
    assert pod.check()[0], "CHECK finds a deleted pod"
    step("the forgotten machine returns and isolates its pod")


def steal(leader, node):
    address = node.overlay_address()
    leader.run("weftctl", "forget", "n2", "--stolen", "--yes")
    node.agent.wait_log("reported stolen")
    wait_until(lambda: node.agent.count("state") == "banned", 60, "status to say so")
    said = leader.run("weftctl", "who", address)
    assert "UTC" in said and "weftctl forget" in said, said
    step(f"a stolen machine loses its links:\n{said}")


def test_lives():
    with Cluster(2, start=False) as rig:
        leader, node = rig.nodes
        rig.start_agents()
        rig.wait_connected()
        witness = leader.pod("witness").attach()
        lose_disk(node, witness)
        reboot_elsewhere(rig, node, witness)
        rename(leader, node)
        rename(node, leader)
        replace(rig, leader, node, witness)
        come_back(node)
        steal(leader, rig.nodes[-1])
        assert_unique(rig.nodes)
