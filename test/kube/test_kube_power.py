#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=kube-power time=1200 needs=root tier=long
"""All nodes lose power while a webhook refuses every write of a ConfigMap, as a policy engine does
whose own pod needs the network. Then all machines are installed anew under their names."""

import json

import fleet
import kubetest
import weft
from check import must_equal, step
from space import wait_until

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
    wait_until(lambda: any("dead.weft.test" in str(weft.ask(node, "status")) for node in nodes), 90,
               "a status to name the webhook")
    must_equal(weft.head(cluster), before, "the stored ledger")
    cluster.kubectl("delete", "validatingwebhookconfiguration", "dead")
    step("pods start without any write of the ledger")


def install_all_anew(cluster):
    old, before = list(cluster.nodes), weft.head(cluster)
    for node in old:
        fleet.remove_node(cluster, node)
    for node in old:
        fleet.add_node(cluster, node.name, node.address.split(".")[-1])
    start_pods(cluster)
    must_equal(weft.head(cluster)["cluster"], before["cluster"], "the cluster")
    step("machines that are installed anew serve under their names")


def test():
    with fleet.installed(3) as cluster:
        start_pods(cluster)
        power_cut(cluster)
        install_all_anew(cluster)


if __name__ == "__main__":
    kubetest.main(test)
