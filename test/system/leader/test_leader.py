# SPDX-License-Identifier: Apache-2.0
"""The leader changes under a stream (protocol.md 3.2): it is moved, its log is put back, and it
leaves. test_leader_lost.py has a leader that is off."""

import json
import subprocess

import pytest

from wefttest import Cluster, traffic, wait_until
from wefttest.addresses import asking_for
from wefttest.ledger import wait_leader

pytestmark = [pytest.mark.story, pytest.mark.cores(0.25)]


@pytest.fixture(scope="module")
def cluster():
    """The disk of n3 is small."""
    with Cluster(4, start=False, managers=True) as made:
        made.nodes[2].run("mount", "--mkdir", "-t", "tmpfs", "-o", "size=256k,mode=700",
                          "weft-small", "/var/lib/weft")
        made.start_agents()
        made.wait_connected()
        yield made


@pytest.fixture(scope="module", autouse=True)
def stream(cluster):
    with traffic.Stream(*(node.add_pod("web") for node in cluster.nodes[2:])) as running:
        yield running


def add_pod_in_free_block(node, name):
    """A fixed address could be in a node's first grant, which is random."""
    used = str(node.weftctl_json("ipam")["blocks"])
    free = next(f"10.{n}.1.9" for n in range(33, 48) if f"10.{n}." not in used)
    return node.pod(name).attach(asking_for(free))


def test_agent_restarts_and_serves_on_a_full_disk(cluster):
    n3 = cluster.nodes[2]
    for name in "ab":
        n3.run("sh", "-c", "cat /dev/zero >>/var/lib/weft/filler", check=False)
        before = n3.run("cksum", "/var/lib/weft/identity")
        n3.agent.restart(kill=True)
        assert n3.run("cksum", "/var/lib/weft/identity") != before, "the start is not counted"
        n3.add_pod(name)


def test_ledger_does_not_move_to_a_full_disk(cluster):
    """The command waits for room. When its agent is killed, it cannot know the outcome."""
    n1 = cluster.nodes[0]
    with n1.popen("weftctl", "leader", "move", "n3", "-o", "json", stdout=subprocess.PIPE,
                  stderr=subprocess.PIPE) as move:
        assert move.stderr.readline(), "weftctl does not say that it waits"
        n1.agent.kill()
        assert json.loads(move.communicate()[0])["code"] == "outcome-unknown"
    n1.agent.start()
    wait_leader([n1], leader="n1", state="alive")


def test_move_to_an_unknown_node_is_refused(cluster, screen):
    screen(cluster.nodes[0].weftctl_refusal("leader", "move", "n9"))


def test_move_erases_the_old_term_key(cluster):
    n1 = cluster.nodes[0]
    n1.weftctl("leader", "move", "n2")
    wait_leader(cluster.nodes, leader="n2", term=2, state="alive")
    wait_until(lambda: (n1.state_directory / "leader.log").stat().st_size < 32, 30,
               "an empty leader.log", [n1.agent.process])


def test_old_log_is_replaced_by_the_members_ledger(cluster):
    n1, leader, *_ = cluster.nodes
    log = leader.state_directory / "leader.log"
    old = log.read_bytes()
    pod = add_pod_in_free_block(n1, "late")
    leader.agent.kill()
    log.write_bytes(old)
    leader.agent.start()
    wait_leader(cluster.nodes, leader="n2", term=3)
    assert "leader.log" in str(leader.agent.messages("err"))
    assert pod.check() == (0, None)


def test_leader_leaves_and_its_successor_grants_blocks(cluster):
    n1, leader, n3, n4 = cluster.nodes
    leader.weftctl("leave", "--yes")
    cluster.power_off(leader)
    wait_leader([n1, n3, n4], term=4)
    add_pod_in_free_block(n1, "later")


def test_no_packet_was_lost(stream):
    stream.assert_no_loss()
