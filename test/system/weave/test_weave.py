# SPDX-License-Identifier: Apache-2.0
"""The promises of Weave Net's tests of address management, by their numbers there. The range has
four blocks and all are owned, so nothing that leaks goes unnoticed. A forgotten node's block cools
for ten minutes, and the other cases run meanwhile."""

import pytest

from wefttest import Cluster, NotYet, addresses, step, traffic, wait_until

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.cores(0.25),
              pytest.mark.time_limit(1300)]

FLAGS = ("--range", "10.32.0.0/24")


def restart(node):
    node.agent.start()
    node.agent.wait_ready(90)


def wait_pods(node):
    def listed():
        answer = node.agent.status("pods")
        have = answer and sorted(pod["ip"] for pod in answer["pods"])
        return have == sorted(pod.address for pod in node.pods.values()) or NotYet(have)
    wait_until(listed, 30, f"{node.name} to list its pods")


def reuse_300(cluster, node):
    """an address that another pod had is reached at once"""
    witness, old = cluster.nodes[0].pods["n1-a"], node.pod("first").attach()
    address = old.address
    addresses.reach(witness, old)
    old.remove()
    pod = node.pod("second")
    for _ in range(200):
        if pod.attach().address == address:
            break
        pod.detach()
    assert pod.address == address, "the address after 200 pods"
    assert traffic.ping(witness, address) is None, "the first ping"


def restart_310(_, node):
    """pods keep their addresses when the agent restarts"""
    for end in (node.agent.stop, node.agent.kill):
        end()
        restart(node)
        wait_pods(node)


def claim_320(cluster, _):
    """addresses in use are claimed again after all files are lost"""
    for node in cluster.nodes[1:]:
        node.agent.kill()
        node.forget_disk()
        node.run("rm", "/run/weft/pods.log")
        restart(node)
        wait_pods(node)
        node.pod("after-loss").attach()


def persist_370(_, node):
    """a pod that ended without an agent frees its address, and the node keeps its own"""
    pod, before = node.pod("short").attach(), node.overlay_address()
    node.agent.stop()
    pod.remove()
    restart(node)
    wait_pods(node)
    assert node.overlay_address() == before, "the node address"


def name_390(cluster, node):
    """identity and tunnel MAC outlive a reboot"""
    def identity():
        node.pod("any").attach()
        addresses.assert_working(cluster.nodes)
        return node.agent.wait_ready()["uid"], node.state()["links"]["weft-vx"][1]
    before = identity()
    cluster.power_off(node)
    cluster.power_on(node)
    restart(node)
    assert identity() == before, "uid and MAC"


def wait_block(cluster, address, state, seconds):
    def shown():
        answers = [node.agent.status("who", address) for node in cluster.nodes]
        return all(a and a["state"] == state for a in answers) or NotYet(answers)
    wait_until(shown, seconds, f"all nodes to show {address} as {state}", poll_s=2)


def remove_335(cluster):
    dead = cluster.nodes.pop()
    address = dead.overlay_address()
    cluster.power_off(dead)
    cluster.nodes[0].run("weftctl", "forget", dead.name, "--yes")
    wait_block(cluster, address, "cooling", 30)
    step("335: all survivors show that the dead node has lost its block")
    return address


def recover_870(cluster, address):
    wait_block(cluster, address, "free", 700)
    for node in cluster.nodes:
        node.agent.stop()
    successor = cluster.add_node(5)
    cluster.start_agents(FLAGS)
    successor.pod("successor").attach()
    addresses.assert_working(cluster.nodes)
    assert successor.overlay_address() == address, "the new node has not got the dead node's block"
    step("335, 870: after a relaunch of all agents a new node uses the dead node's addresses")


def test_weave():
    with Cluster(4, FLAGS) as cluster:
        cluster.attach_pods(1)
        address = remove_335(cluster)
        for case in (reuse_300, restart_310, claim_320, persist_370, name_390):
            case(cluster, cluster.nodes[1])
            addresses.assert_working(cluster.nodes)
            step(f"{case.__name__[-3:]}: {case.__doc__}")
        recover_870(cluster, address)
