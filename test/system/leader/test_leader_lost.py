# SPDX-License-Identifier: Apache-2.0
"""A power cut from which the leader does not return, --force, and its return (protocol.md 3.8)."""

import pytest

from wefttest import Cluster, NotYet, addresses, wait_until
from wefttest.layout import UNDERLAY, UNOWNED
from wefttest.ledger import wait_leader

pytestmark = [pytest.mark.story, pytest.mark.cores(0.1)]

CONTESTED = addresses.asking_for(UNOWNED)


@pytest.fixture(scope="module")
def cluster():
    with Cluster(3, managers=True) as made:
        made.attach_pods(1)
        addresses.assert_working(made.nodes)
        yield made


def test_members_serve_after_a_power_cut_without_the_leader(cluster):
    """The backup of the ledger is damaged on n2, and n3 has a new address."""
    leader, n2, n3 = cluster.nodes
    before = n2.overlay_address(), n3.overlay_address()
    for node in cluster.nodes:
        cluster.power_off(node)
    backup = n2.state_directory / "ledger-backup"
    backup.write_bytes(backup.read_bytes()[:100])
    n3.address = f"{UNDERLAY}.99"
    for node in (n2, n3):
        cluster.power_on(node)
    for node in (n2, n3):
        node.start_agent([leader])  # as `weftctl join` leaves it
    for node in (n2, n3):
        node.agent.wait_ready()
        node.add_pod("first")
    addresses.assert_working([n2, n3])
    assert (n2.overlay_address(), n3.overlay_address()) == before


def test_status_advises_force_and_never_forget(cluster):
    n2 = cluster.nodes[1]

    def advises_force():
        text = " ".join(n2.weftctl("status", check=False).stdout.split())
        assert "weftctl forget" not in text, "advice that cannot work"
        return "leader move --force" in text or NotYet(text)
    wait_until(advises_force, 60, "the advice")
    assert "n1" in n2.agent.wait_fault("leader-missing")["what"]


def test_change_is_refused_without_the_leader(cluster):
    refusal = cluster.nodes[1].weftctl_json("set", "max-blocks", "9", code=1)
    assert refusal["code"] == "leader-missing"


def test_forced_leader_grants_blocks(cluster):
    _, n2, n3 = cluster.nodes
    n2.weftctl("leader", "move", "--force")
    wait_leader([n2, n3], leader="n2", term=2)
    n3.pod("contested").attach(CONTESTED)


def test_old_leader_that_is_cut_off_serves_but_grants_nothing(cluster, screen):
    n1 = cluster.nodes[0]
    cluster.power_on(n1)
    cluster.cut([n1])
    n1.agent.restart()
    n1.add_pod("own")
    screen(n1.pod("contested").cni_refusal("ADD", 11, CONTESTED))


def test_old_leader_follows_the_new_term(cluster):
    cluster.heal()
    wait_leader(cluster.nodes, leader="n2", term=2)
    addresses.assert_working(cluster.nodes)
