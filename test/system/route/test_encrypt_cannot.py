# SPDX-License-Identifier: Apache-2.0
"""On a kernel without WireGuard, status, peers, doctor and /metrics say which pairs are in clear
or cut off, and why. If this machine's kernel has WireGuard, a virtual machine withholds it."""

import json

import pytest

from wefttest import Cluster, NotYet, doctors, pod, step, traffic, wait_until
from wefttest.shared.status_metrics import OPEN, scrape

pytestmark = [pytest.mark.root, pytest.mark.ci, pytest.mark.cores(0.25)]

WHY = "n1 has no WireGuard in its kernel"


def said(node, verb, code):
    done = node.run("weftctl", verb, check=False)
    assert done.returncode == code, f"the exit status of {done}"
    return " ".join((done.stdout + done.stderr).split())


def restart(node, *flags, **env):
    node.agent.stop()
    node.agent.env = env
    node.agent.start(*(word for word in node.agent.options if "--encrypt" not in word), *flags)
    node.agent.wait_listening()


def wait_pair(node, state, why=""):
    def shown():
        peer, = (p for p in node.agent.status("peers")["peers"] if p["connection"] != "self")
        return (peer["encryption"], peer["encryption_why"]) == (state, why) or NotYet(str(peer))
    wait_until(shown, 60, f"{node.name} to call its pair {state}", [node.agent.process], 0.1)
    status = node.agent.status()
    assert {k: n for k, n in status["encryption"]["pairs"].items() if n} == {state: 1}, "pairs"
    return status


def check_off(cluster, node):
    wait_pair(node, "plain")
    for text in (said(node, "status", 0), said(node, "peers", 0), str(scrape(cluster, node))):
        assert "ncrypt" not in text and "PAIR" not in text, f"without a rule: {text}"
    assert "encrypt" in said(node, "rotate-key", 1), "rotate-key does not say why it refuses"


def check_prefer(cluster, node, pods):
    restart(node, "--encrypt=prefer")
    status = wait_pair(node, "fallback", WHY)
    assert ((status["faults"], status["warnings"]) ==
            ([], [f"n1 and n2 talk in clear: {WHY}: its pairs cannot encrypt; the kernel has "
                  "no WireGuard: run 'modprobe wireguard'"])), "faults and warnings"
    assert scrape(cluster, node)["weft_ready"] == 1, "weft_ready"
    assert "1 fallback" in said(node, "status", 0), "status hides the clear pair"
    traffic.assert_all_answer([(pods[0], pods[1].address, pods[1].name)])
    step("prefer: the pair works in clear, with a warning")


def check_cut(cluster, node, pods):
    restart(node, WEFT_ENCRYPT="all")
    status = wait_pair(node, "cut", WHY)
    assert ((status["encryption"]["rule"], status["health"], status["verdict"]) ==
            ("all", "broken", f"n1 and n2 must encrypt, and are cut off: {WHY}")), "the verdict"
    assert "encrypted 0 of 1 pair with this node 1 cut" in said(node, "status", 3), "status"
    assert any(f"cut {peer.address} {WHY}" in said(node, "peers", 0) for peer in cluster.nodes), (
        "peers does not say why")
    assert scrape(cluster, node)["weft_encryption_pairs{state=cut}"] == 1, "/metrics"
    assert scrape(cluster, node)["weft_ready"] == 0, "weft_ready"
    assert traffic.ping(pods[0], pods[1].address, 1), "the pods reach each other"
    finding, = (f for f in doctors.troubles(node) if "WireGuard" in json.dumps(f)
                or "wireguard" in f["fact"])
    assert finding["check"] == "encryption" and (finding["command"] or finding["advice"]), (
        f"doctor: {finding}")
    said(node, "rotate-key", 1)
    ports = {"portMappings": [{"hostPort": 6786, "containerPort": 53, "protocol": "udp"}]}
    refusal = node.pod("port").cni("ADD", {**pod.CONFIG, "runtimeConfig": ports})
    assert "--wireguard-port" in str(refusal), f"a hostPort at WireGuard's: {refusal}"
    step("all: the pair is cut off, and every tool says why")


@pytest.mark.kernel(without="wireguard")
def test_encrypt_cannot():
    with Cluster(2, flags=(OPEN,)) as cluster:
        n1, _ = cluster.nodes
        pods = cluster.attach_pods(1)
        cluster.wait_connected()
        check_off(cluster, n1)
        check_prefer(cluster, n1, pods)
        check_cut(cluster, n1, pods)
