# SPDX-License-Identifier: Apache-2.0
"""Versions N and N-1 work together (protocol.md 2.9). Each keeps a ledger that the other follows,
and hands it over. Under a stream, all agents are then upgraded and rolled back again."""

import shutil

import pytest

from wefttest import Cluster, addresses, dual, traffic
from wefttest.ledger import wait_leader
from wefttest.previous import OLD, build_previous
from wefttest.verdicts import TUNNEL, firewall, path_of

pytestmark = [pytest.mark.slow, pytest.mark.unsanitized, pytest.mark.story, pytest.mark.cores(1),
              pytest.mark.time_limit(900)]

IPV6 = ("--families", "v4,v6", "--v6-prefix", "fd12:3456:789a::/48")


@pytest.fixture(scope="module")
def old_weftd():
    return build_previous()


@pytest.fixture(scope="module", params=[True, False], ids=["old to new", "new to old"])
def first_leader_is_old(request):
    return request.param


@pytest.fixture(scope="module")
def cluster(old_weftd, first_leader_is_old):
    """The old version creates the cluster. n3 is old, and so is one of n1 and n2."""
    with Cluster(3, start=False) as made:
        n1, n2, n3 = made.nodes
        shutil.copy(old_weftd, f"{made.tools}/{OLD}")
        for node in (n1, n3) if first_leader_is_old else made.nodes:
            node.agent.program = OLD
        made.start_agents()
        if not first_leader_is_old:  # It gives the ledger a prefix, which old agents must pass on.
            n1.sysctl(dual.FORWARDING, 1)
            n1.agent.program = "weftd"
            n1.agent.restart(*n1.agent.options, *IPV6)
            n1.agent.wait_status(has_prefix, "the IPv6 prefix")
        made.attach_pods(1)
        addresses.assert_working(made.nodes)
        yield made


@pytest.fixture(scope="module", autouse=True)
def stream(cluster):
    n1, n2, _ = cluster.nodes
    with traffic.Stream(n1.pods["n1-a"], n2.pods["n2-a"]) as running:
        yield running


def has_prefix(status):
    return status.get("range6", "").startswith("fd12:3456:")


def change_version(node, program="weftd", blocks=5):
    term = node.weftctl_json("leader")["term"]
    node.agent.program = program
    node.agent.restart(*node.agent.options_with(f"--blocks={blocks}"))
    node.agent.wait_status(lambda status: status["blocks_own"] == blocks, "a further block")
    node.agent.wait_log("-> continuing")
    troubles = str(node.agent.messages("warn", "err"))
    for lost in (".log", "backup", "policies", node.pods[f"{node.name}-a"].address):
        assert lost not in troubles
    assert node.weftctl_json("leader")["term"] == term, "the ledger was rolled back"
    node.add_pod(f"with-{blocks}")


def old_and_new(cluster):
    """After the upgrade of n3: the old node, and the two new ones."""
    return sorted(cluster.nodes, key=lambda node: node.agent.program != OLD)


def test_ledger_moves_to_the_other_version(cluster):
    n1, n2, _ = cluster.nodes
    n1.weftctl("promote", "n2")
    n1.weftctl("leader", "move", "n2")
    wait_leader([n2], is_leader=True)


def test_upgraded_member_reads_its_files(cluster):
    change_version(cluster.nodes[2])


def test_old_agent_answers_queries_and_keeps_its_connections(cluster):
    """This precedes the broken path, whose diagnosis opens connections that close when idle."""
    old, new, _ = old_and_new(cluster)

    def closed():
        return [node.agent.status()["counters"]["connections_closed"] for node in cluster.nodes]
    before = closed()
    rows = new.agent.status("status", "--all")["nodes"]
    assert sorted(row["name"] for row in rows if row["answered"]) == ["n1", "n2", "n3"]
    assert {row["liveness"] for row in rows} == {"alive", "this node"}
    assert new.agent.status("events", "--all")["no_answer"] == []
    result = new.weftctl_json("test", timeout_s=120)
    assert (result["failed"], result["nodes_not_tested"]) == (0, 0)
    assert closed() == before
    assert old.agent.status()["counters"]["malformed_frames"] == 0


def test_old_agent_is_not_blamed_for_a_path_between_new_ones(cluster):
    old, one, other = old_and_new(cluster)
    firewall(other, inbound=f"ip saddr {one.address} {TUNNEL} drop")
    for node in (one, other):
        assert node.agent.wait_code("udp-blocked")["faults"][0]["node"] == other.name
    assert path_of(one, old)["path"] in ("not measured", "reachable")
    firewall(other)
    for node in (one, other):
        node.agent.wait_status(lambda status: not status["faults"], "no fault")


def test_the_others_are_upgraded(cluster, first_leader_is_old):
    n1, n2, _ = cluster.nodes
    change_version(n2)
    change_version(n1)
    addresses.assert_working(cluster.nodes)
    assert first_leader_is_old or has_prefix(n1.agent.status()), "an old leader lost the prefix"


def test_all_are_rolled_back_and_no_packet_was_lost(cluster, stream):
    for node in cluster.nodes:
        change_version(node, OLD, blocks=6)
    stream.assert_no_loss()
    addresses.assert_working(cluster.nodes)
