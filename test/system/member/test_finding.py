# SPDX-License-Identifier: Apache-2.0
"""After a power cut agents find each other without --peer, by their caches. A damaged cache stops
no agent; another version's log does."""

import pytest

from wefttest import Cluster, wait_until

pytestmark = [pytest.mark.story, pytest.mark.cores(0.25)]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(2, start=False) as made:
        n1, n2 = made.nodes
        n1.start_agent([], init=True)
        n2.start_agent([n1])
        n2.agent.wait_ready()
        yield made


def test_one_good_cache_is_enough_after_a_power_cut(cluster, screen):
    n1, n2 = cluster.nodes
    for node, other in ((n1, n2), (n2, n1)):
        cache = node.state_directory / "cache"
        wait_until(lambda: cache.exists() and other.address in cache.read_text(), 60, str(cache))
    for node in cluster.nodes:
        cluster.power_off(node)
    (n1.state_directory / "cache").write_bytes(bytes(100))
    for node in cluster.nodes:
        cluster.power_on(node)
        node.start_agent([])
    for node in cluster.nodes:
        node.agent.wait_ready()
    screen("\n".join(message for message in n1.agent.messages() if "cache" in message))


def test_each_node_finds_the_owner_of_a_pods_address(cluster):
    n1, n2 = cluster.nodes
    pod = n2.add_pod("sought")
    here = n2.weftctl_json("who", pod.address)
    assert (here["state"], here["pod"]["ip"], here["node"]) == ("used", pod.address, "n2")
    there = n1.agent.wait_status(lambda found: found["pod_name"], "its name", "who", pod.address)
    assert (there["state"], there["owner"]) == ("elsewhere", "n2")
    assert there["since_version"] > 0
    first_line = n1.weftctl("who", there["pod_name"]).splitlines()[0]
    assert {pod.address, there["pod_name"], "n2"} <= set(first_line.split())
    blocks = n2.weftctl("ipam")
    assert "1 in use" in blocks and "n2" in blocks
    pod.detach()


def test_who_knows_addresses_that_are_no_pods(cluster, screen):
    n1, n2 = cluster.nodes
    n1.agent.wait_status(lambda found: found["state"] == "node", "the address of n2", "who",
                         n2.overlay_address())
    outside = n2.weftctl_json("who", n2.address)
    assert (outside["state"], outside["block"]) == ("outside", "")
    screen(n1.weftctl_refusal("who", "nobody"))


def test_log_of_another_version_stops_the_start_and_stays(cluster, screen):
    n1, n2 = cluster.nodes
    n2.agent.stop()
    n1.agent.stop()
    log = n1.state_directory / "node.log"
    newer, before = bytearray(log.read_bytes()), n1.state()
    newer[7] += 1  # the format
    log.write_bytes(newer)
    n1.agent.start()
    assert n1.agent.process.wait(60) != 0
    screen("\n".join(n1.agent.messages("err")))
    assert log.read_bytes() == newer
    assert n1.state() == before


def test_creator_without_its_logs_creates_no_second_cluster(cluster, screen):
    n1 = cluster.nodes[0]
    for name in ("node.log", "leader.log"):
        (n1.state_directory / name).write_text("damaged beyond repair")
    n1.run("rm", "/run/weft/pods.log")  # It has a copy of node.log.
    for _ in range(2):
        n1.start_agent([], init=True)
        screen(n1.agent.wait_listening()["detail"])
        n1.agent.stop()
