# SPDX-License-Identifier: Apache-2.0
"""The only node that the others can dial gets a new address. n2 has joined by address and n3 by
name, and like homes they accept no connections. n4 is in another cluster."""

import pytest

from wefttest import Cluster, doctors, wait_until
from wefttest.layout import CONF, UNDERLAY
from wefttest.new_address import accept_no_connections, give_address, point_name
from wefttest.traffic import Dial, wait_open

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.cores(0.15)]

SECOND, THIRD, FOURTH, SPARE = (f"{UNDERLAY}.{last}" for last in (101, 102, 103, 200))


def peers_of(node):
    lines = doctors.read(node, CONF).splitlines()
    return [line for line in lines if line.startswith("WEFT_PEER=")][-1].partition("=")[2]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(4, start=False, default_via="eth0") as made:
        n1, n2, n3, n4 = made.nodes
        for node in n1, n4:
            node.install()
            node.enrol("init")
        made.token = n1.invitation()[2]
        n2.install(f"WEFT_PEER={SPARE}")
        n2.enrol("join", n1.address, made.token)
        n3.install()
        n3.run("sh", "-ec", doctors.OWN_ETC)
        point_name(n3, n1.address)
        n3.enrol("join", "cloud", made.token)
        for node in n2, n3:
            accept_no_connections(node)
        yield made


def test_node_that_has_moved_prints_the_command(cluster, screen):
    n1, n2, n3, _ = cluster.nodes
    give_address(n1, SECOND)
    n1.agent.wait_code("moved")
    cluster.power_off(n1)
    cluster.power_on(n1)
    give_address(n1, SECOND)
    n1.agent.restart(ready=False)
    screen(n1.agent.wait_fault("moved")["next"])


def test_homes_are_told_to_join_before_they_recover(cluster, screen):
    advice = cluster.nodes[1].agent.wait_fault("leader-missing")["next"]
    assert advice.index("weftctl join") < advice.index("weftctl recover")
    screen(advice)


@pytest.mark.parametrize("with_token", [False, True])
def test_address_of_another_cluster_is_refused(cluster, with_token):
    _, n2, _, n4 = cluster.nodes
    before = doctors.read(n2, CONF)
    assert "refuses" in n2.weftctl_refusal("join", n4.address, *[cluster.token] * with_token)
    assert doctors.read(n2, CONF) == before
    n2.agent.wait_status(lambda status: n4.address not in str(status["targets"]), "no trace")


def test_address_that_does_not_answer_is_refused(cluster):
    n2 = cluster.nodes[1]
    before = doctors.read(n2, CONF)
    assert FOURTH in n2.weftctl_refusal("join", FOURTH, "--wait=1")
    assert doctors.read(n2, CONF) == before


def test_printed_command_replaces_only_the_old_address(cluster):
    n1, n2, _, _ = cluster.nodes
    command = n1.agent.wait_fault("moved")["next"].split("'")[1].split()
    assert n2.weftctl_json(*command[1:], "--wait=15")["changed"]
    assert peers_of(n2) == f"{SPARE},{SECOND}"
    assert "moved" not in n1.agent.fault_codes()
    wait_open(Dial(n1.add_pod("a"), n2.add_pod("b"), "tcp/80"))
    assert not n2.weftctl_json(*command[1:], "--wait=1")["changed"]


def test_node_follows_a_name_and_forgets_its_old_address(cluster):
    n1, n2, n3, _ = cluster.nodes
    n2.agent.stop()
    n3.agent.restart(ready=False)
    give_address(n1, THIRD)
    point_name(n3, THIRD)
    wait_until(lambda: n3.agent.count("connections_up"), 45, "a connection to the new address")
    assert n3.agent.wait_status(lambda status: not status["targets"], "no failed address")


def test_repeated_join_with_a_token_stores_the_address(cluster):
    n1, n2, n3, _ = cluster.nodes
    n3.agent.stop()
    give_address(n1, FOURTH)
    n2.agent.restart(ready=False)
    assert n2.weftctl_json("join", FOURTH, cluster.token, "--wait=15")["changed"]
    assert FOURTH in peers_of(n2) and n2.agent.count("connections_up")


def test_new_machine_needs_a_token(cluster):
    n5 = cluster.add_node(5)
    n5.install()
    assert "weftctl token" in n5.weftctl_refusal("join", FOURTH, code=2)
    assert not n5.state_directory.exists()
