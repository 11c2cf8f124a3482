# SPDX-License-Identifier: Apache-2.0
"""The promises of Weave Net's tests of address management, by their numbers there. The range has
four blocks and all are owned, so nothing that leaks goes unnoticed. A forgotten node's block cools
for ten minutes, and the other cases run meanwhile."""

import pytest

from wefttest import Cluster, NotYet, addresses, traffic, wait_until

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.cores(0.1)]

FLAGS = ("--range", "10.32.0.0/24")


@pytest.fixture(scope="module")
def cluster():
    with Cluster(4, FLAGS) as made:
        made.attach_pods(1)
        yield made


@pytest.fixture(scope="module")
def lost_address(cluster):
    """That of a node which has died, and is forgotten."""
    dead = cluster.nodes.pop()
    address = dead.overlay_address()
    cluster.power_off(dead)
    cluster.nodes[0].weftctl("forget", dead.name, "--yes")
    return address


@pytest.fixture
def node(cluster):
    """After the test, all pods must still have their own addresses, and reach each other."""
    yield cluster.nodes[1]
    addresses.assert_working(cluster.nodes)


def wait_pods(node):
    def listed():
        answer = node.agent.status("pods")
        have = answer and sorted(pod["ip"] for pod in answer["pods"])
        return have == sorted(pod.address for pod in node.pods.values()) or NotYet(have)
    wait_until(listed, 30, f"{node.name} to list its pods")


def wait_block(cluster, address, state, seconds):
    def shown():
        answers = [node.agent.status("who", address) for node in cluster.nodes]
        return all(a and a["state"] == state for a in answers) or NotYet(answers)
    wait_until(shown, seconds, f"all nodes to show {address} as {state}", poll_s=2)


def test_335_survivors_show_that_a_dead_node_has_lost_its_block(cluster, lost_address):
    wait_block(cluster, lost_address, "cooling", 30)


def test_300_reused_address_is_reached_at_once(cluster, node):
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


def test_310_pods_keep_their_addresses_in_a_restart(node):
    for end in (node.agent.stop, node.agent.kill):
        end()
        node.agent.restart()
        wait_pods(node)


@pytest.mark.usefixtures("node")
def test_320_addresses_are_claimed_after_all_files_are_lost(cluster):
    for node in cluster.nodes[1:]:
        node.agent.kill()
        node.forget_disk()
        node.run("rm", "/run/weft/pods.log")
        node.agent.restart()
        wait_pods(node)
        node.pod("after-loss").attach()


def test_370_pod_that_ended_without_an_agent_frees_its_address(node):
    pod, before = node.pod("short").attach(), node.overlay_address()
    node.agent.stop()
    pod.remove()
    node.agent.restart()
    wait_pods(node)
    assert node.overlay_address() == before, "the overlay address"


def test_390_identity_and_tunnel_mac_outlive_a_reboot(cluster, node):
    def identity():
        node.pod("any").attach()
        addresses.assert_working(cluster.nodes)
        return node.agent.wait_ready()["uid"], node.state()["links"]["weft-vx"][1]
    before = identity()
    cluster.power_off(node)
    cluster.power_on(node)
    node.agent.restart()
    assert identity() == before, "uid and MAC"


@pytest.mark.time_limit(1000)
def test_870_new_node_gets_the_block_of_the_dead_one(cluster, lost_address):
    wait_block(cluster, lost_address, "free", 700)
    successor = cluster.add_node(5)
    cluster.nodes[0].invite(successor)
    for node in cluster.nodes[:-1]:
        node.agent.stop()
    cluster.start_agents(FLAGS)
    successor.pod("successor").attach()
    addresses.assert_working(cluster.nodes)
    assert successor.overlay_address() == lost_address
