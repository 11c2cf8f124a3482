# SPDX-License-Identifier: Apache-2.0
"""A ClusterNetworkPolicy from a file overrules a NetworkPolicy. The log and explain name it."""

import pytest

from wefttest import Cluster, traffic
from wefttest.shared.policy_policy_explain import attach, send, weftctl

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

POLICIES = """
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: open, namespace: shop}
spec: {podSelector: {}, ingress: [{}]}
---
apiVersion: policy.networking.k8s.io/v1beta1
kind: ClusterNetworkPolicy
metadata: {name: guard}
spec:
  tier: Admin
  priority: 10
  subject: {namespaces: {}}
  ingress:
  - action: Pass
    from: [{pods: {podSelector: {matchLabels: {app: web}}}}]
    protocols: [{udp: {destinationPort: {number: 55}}}]
  - action: Deny
    from: [{namespaces: {}}]
    protocols: [{udp: {destinationPort: {range: {start: 50, end: 60}}}}]
  egress:
  - {action: Deny, to: [{networks: [192.0.2.0/24, 169.254.169.254/32]}]}
"""
MISTAKES = [("Pass", "Allow", "spec.ingress[0].action: expected Accept, Deny or Pass"),
            ("networks", "domainNames", "use 'networks'"),
            ("end: 60", "end: 6", "is lower than 'start'"),
            ("subject: {namespaces: {}}", "subject: {}", "needs exactly one field"),
            ("priority: 10", "priority: first", "a number from 0 to 1000")]


def must_say(node, code, words, *argv):
    said = " ".join(weftctl(node, "policy", *argv, code=code).split())
    assert words in said, f"{argv}: {said}"


def test_cluster_policy():
    with Cluster(1) as cluster:
        node, = cluster.nodes
        for right, wrong, words in MISTAKES:
            said = weftctl(node, "policy", "load", "-", stdin=POLICIES.replace(right, wrong),
                           code=1)
            assert words in said, f"{wrong} gets: {said}"
        weftctl(node, "policy", "load", "-", stdin=POLICIES)
        web, db = attach(node, "web"), attach(node, "db")
        node.agent.kill()
        node.agent.start()
        node.agent.wait_ready()
        traffic.assert_all_answer([(web, db.address, "db")])
        must_say(node, 0, "by shop/open", "explain", "web", "db", "udp/55")
        must_say(node, 3, "by Admin/guard, spec.ingress[1] which denies", "explain", "web", "db",
                 "udp/56")
        must_say(node, 3, "spec.egress[0]", "explain", "web", "169.254.169.254", "80")
        must_say(node, 0, "Admin/guard", "list")
        send(web, db, [55, 56])
        node.agent.wait_log("udp/56: denied by Admin/guard, spec.ingress[1] -> refused")
        assert "udp/55" not in node.agent.log_text(), "the Pass does not act"
