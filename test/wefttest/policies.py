# SPDX-License-Identifier: Apache-2.0
"""Namespaces, policies and pods in the API server's form, written short, and how to load them."""

import json
import re


def select(**labels):
    return {"matchLabels": labels}


def pods(**labels):
    return {"podSelector": select(**labels)}


def block(cidr, *but):
    return {"ipBlock": {"cidr": cidr, "except": list(but)}}


def port(number, protocol="TCP", **more):
    return {"port": number, "protocol": protocol, **more}


def rule(peers=(), ports=()):
    return list(peers), list(ports)


def policy(name, subject, ingress=None, egress=None, ns="rig"):
    """A direction that is not None is isolated, and has these rules."""
    spec = {"podSelector": select(**subject), "policyTypes": []}
    for direction, word, rules in (("ingress", "from", ingress), ("egress", "to", egress)):
        if rules is not None:
            spec["policyTypes"].append(direction.title())
            spec[direction] = [{word: peers, "ports": ports} for peers, ports in rules]
    return {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy",
            "metadata": {"name": name, "namespace": ns}, "spec": spec}


def namespace(name, **labels):
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}}


def pod(ns="rig", **labels):
    return {"apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": "p", "namespace": ns, "uid": "u", "labels": labels},
            "spec": {"containers": [{"ports": [{"name": "http", "containerPort": 80}]}]}}


def load_policies(nodes, objects):
    """The first node must be a manager. Returns when the kernels of all have the policies."""
    manager, *others = nodes
    with open(manager.root("/tmp/policies.json"), "w", encoding="utf-8") as f:
        json.dump({"apiVersion": "v1", "kind": "List", "items": objects}, f)
    manager.run("weftctl", "policy", "apply", "--prune", "--yes", "/tmp/policies.json")
    version = others and manager.agent.count("ledger_version")
    for node in others:
        node.agent.wait_status(lambda status: status["ledger_version"] >= version and
                               status["policy"]["state"] != "waiting", "the policies")
        node.agent.status()  # It updates the kernel before it reads another request.


def wait_enforcement(node, state="enforcing"):
    node.agent.wait_status(lambda status: status["policy"]["state"] == state, f"policy is {state}")


def assert_ruleset_parses(node):
    """nft can read what it lists. The copy needs another name, because the table may be locked."""
    node.run("nft", "-c", "-f", "-", stdin=re.sub(r"(table \w+) weft", r"\1 copy",
                                                  node.run("nft", "list", "ruleset")))
