# SPDX-License-Identifier: Apache-2.0
"""On a kernel without WireGuard, status, peers, doctor and /metrics say which pairs are in clear
or cut off, and why. If this machine's kernel has WireGuard, a virtual machine withholds it."""

import pytest

from wefttest import Cluster, doctors, traffic
from wefttest.ledger import wait_encrypt_rule
from wefttest.metrics import OPEN, scrape
from wefttest.pod import CONFIG

pytestmark = [pytest.mark.ci, pytest.mark.kernel(without="wireguard"), pytest.mark.story,
              pytest.mark.cores(0.5)]

SWITCH_S = 60  # a pair keeps its unencrypted route for 30 s


@pytest.fixture(scope="module")
def cluster():
    with Cluster(2, flags=(OPEN,)) as made:
        yield made


@pytest.fixture(scope="module")
def pods(cluster):
    made = cluster.attach_pods(1)
    cluster.wait_connected()
    return made


def wait_pair(node, state, value=""):
    """Returns the reason, once it names `value`."""
    def peer_in(answer):
        return next(peer for peer in answer["peers"] if peer["connection"] != "self")

    def is_reached(answer):
        return peer_in(answer)["encryption"] == state and value in peer_in(answer)["encryption_why"]
    answer = node.agent.wait_status(is_reached, f"its pair is {state}", "peers")
    pairs = node.agent.status()["encryption"]["pairs"]
    assert {name: count for name, count in pairs.items() if count} == {state: 1}
    return peer_in(answer)["encryption_why"]


def test_only_status_mentions_encryption_on_a_private_network(cluster, pods):
    node = cluster.nodes[0]
    assert wait_pair(node, "plain") == ""
    assert "encrypted" in node.weftctl("status")
    for text in (node.weftctl("peers"), str(scrape(cluster, node))):
        assert "ncrypt" not in text and "PAIR" not in text
    assert "encrypt" in node.weftctl_refusal("rotate-key")


def test_rule_that_would_cut_the_pair_is_taken_back(cluster, pods):
    node = cluster.nodes[0]
    assert "has no WireGuard" in node.weftctl_refusal("set", "encrypt", "all")
    traffic.assert_all_answer([(pods[0], pods[1].address, pods[1].name)])
    wait_encrypt_rule(cluster.nodes, "auto")
    for node in cluster.nodes:
        wait_pair(node, "plain")
        assert "route removed" not in node.agent.log_text()


def test_required_pair_is_exposed_and_then_cut_off(cluster, pods, screen):
    node = cluster.nodes[0]
    node.agent.env = {"WEFT_ENCRYPT": "all"}
    node.agent.restart(*node.agent.options, ready=False)
    wait_pair(node, "exposed", "WireGuard")
    assert "1 exposed" in node.weftctl("status", code=3)
    node.agent.wait_log("route removed", SWITCH_S)
    reason = wait_pair(node, "cut", "WireGuard")
    status = node.agent.status()
    assert (status["encryption"]["rule"], status["health"]) == ("all", "broken")
    screen(status["verdict"], "verdict")
    text = node.weftctl("status", code=3)
    assert "0 of 1" in text and "1 cut" in text
    assert f"cut {pods[1].node.address} - {reason}" in " ".join(node.weftctl("peers").split())
    metrics = scrape(cluster, node)
    assert (metrics["weft_encryption_pairs{state=cut}"], metrics["weft_ready"]) == (1, 0)
    assert traffic.ping(pods[0], pods[1].address, 1), "the pods reach each other"
    node.weftctl_refusal("rotate-key")


def test_doctor_gives_one_hint(cluster):
    finding, = (finding for finding in doctors.troubles(cluster.nodes[0])
                if "WireGuard" in str(finding) or "wireguard" in finding["what"])
    assert finding["check"] == "encryption"
    assert finding["command"] or finding["next"]


def test_host_port_at_the_port_of_wireguard_is_refused(cluster):
    ports = {"portMappings": [{"hostPort": 6786, "containerPort": 53, "protocol": "udp"}]}
    _, error = cluster.nodes[0].pod("port").cni("ADD", {**CONFIG, "runtimeConfig": ports})
    assert "--wireguard-port" in error["msg"]
