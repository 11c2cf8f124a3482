# SPDX-License-Identifier: Apache-2.0
"""All nodes lose power while a webhook refuses every write of a ConfigMap, as a policy engine does
whose own pod needs the network. Then an agent hangs, all machines are installed anew under their
names, and one is removed. The status must name each fault, and no other."""

import json
import re
import time

import pytest

from wefttest import step
from wefttest.kube import fleet, kubetest, weft

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(1200)]

WEBHOOK = {
    "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration",
    "metadata": {"name": "dead"},
    "webhooks": [{
        "name": "dead.weft.test", "failurePolicy": "Fail", "sideEffects": "None",
        "admissionReviewVersions": ["v1"], "clientConfig": {"url": "https://127.0.0.1:1"},
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"],
                   "operations": ["CREATE", "UPDATE"]}]}]}


def start_pods(cluster):
    for node in cluster.nodes:
        fleet.wait_agent(node)
    fleet.check_network(cluster, *(fleet.start_pod(cluster, node) for node in cluster.nodes))


def power_cut(cluster):
    nodes, before = list(cluster.nodes), weft.head(cluster)
    cluster.kubectl("apply", "-f", "-", stdin=json.dumps(WEBHOOK))
    for node in nodes:
        cluster.power_off(node)
    for node in nodes:
        cluster.power_on(node)
    start_pods(cluster)
    fleet.wait_verdict(nodes, "store-refuses", "dead.weft.test")
    assert weft.head(cluster) == before, "the stored ledger"
    cluster.kubectl("delete", "validatingwebhookconfiguration", "dead")
    step("pods start without any write of the ledger")
    fleet.wait_verdict(nodes, "well")


def agent_hangs(cluster):
    """The kubelet restarts a hung agent, so each new one is stopped as well."""
    def has_condition(status):
        found = [c["status"] for c in cluster.get("node", node.name)["status"]["conditions"]
                 if c["type"] == "NetworkUnavailable"]
        return found == [status]
    node, begun = cluster.nodes[-1], time.monotonic()
    signal = "kill -%s $(pidof weftd) || true"
    fleet.timed(lambda: node.run("sh", "-c", signal % "STOP") or has_condition("True"), 120,
                "NetworkUnavailable is True")
    assert time.monotonic() - begun > 55, "an upgrade of the agent would mark its Node"
    node.run("sh", "-c", signal % "CONT")
    fleet.timed(lambda: has_condition("False"), 90, "NetworkUnavailable is False again")
    fleet.wait_verdict(cluster.nodes, "well")


def scale_down(cluster):
    gone = next(node for node in cluster.nodes if node is not weft.leader(cluster))
    cluster.power_off(gone)
    fleet.wait_verdict(cluster.nodes, "down", gone.name)
    hint = weft.ask(cluster.nodes[0], "status")["faults"][0]["next"]
    cluster.kubectl(*re.search("'kubectl (.*?)'", hint)[1].split())
    fleet.wait_verdict(cluster.nodes, "well", "on 2 nodes", 30)
    row, = (p for p in weft.ask(cluster.nodes[0], "peers")["peers"] if p["name"] == gone.name)
    assert "removed" in row.values(), f"a deleted Node is shown as {row}"


def install_all_anew(cluster):
    old, before = list(cluster.nodes), weft.head(cluster)
    for node in old:
        fleet.remove_node(cluster, node)
    for node in old:
        fleet.add_node(cluster, node.name, node.address.split(".")[-1])
    start_pods(cluster)
    assert weft.head(cluster)["cluster"] == before["cluster"], "the cluster"
    step("machines that are installed anew serve under their names")


def run_steps():
    with fleet.installed(3) as cluster:
        start_pods(cluster)
        power_cut(cluster)
        agent_hangs(cluster)
        install_all_anew(cluster)
        scale_down(cluster)


def test_power():
    kubetest.main(run_steps)
