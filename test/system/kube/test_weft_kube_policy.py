# SPDX-License-Identifier: Apache-2.0
"""The real weft-kube between a FAKE API server and a FAKE agent (weftkube.py): namespaces, policies
and pods. What it requests, what it passes on and in which order, and what tenants can do to it."""

import copy
import json

import pytest

from wefttest.cni.cases import contains, equal
from wefttest.kube.fakeapi import name_of, refuses, thing
from wefttest.kube.weftkube import TOLD_THREE, TYPES, World, each_program, once

pytestmark = [pytest.mark.sanitized, pytest.mark.cores(0.25)]

RULES = [{"from": [{"podSelector": {"matchLabels": {"app": "web"}}}], "ports": [{"port": 5432}]}]
HTTP = {"name": "http", "containerPort": 80, "protocol": "TCP"}


def pod(name, node="n1", labels=None, **spec):
    return thing("Pod", name, labels or {"app": "web"}, nodeName=node, **spec)


def policy(name, rules=None):
    return thing("NetworkPolicy", name, podSelector={"matchLabels": {"app": "db"}},
                 policyTypes=["Ingress"], ingress=rules or RULES)


SHOP = [thing("Namespace", "shop", {"team": "a"}), policy("shop/db"), pod("shop/web"),
        pod("shop/far", "n2"), pod("shop/host", hostNetwork=True)]


def wait_names(agent, **wanted):
    agent.wait(lambda a: all(a.held[name].list and set(a.held[name].items) == set(names)
                             for name, names in wanted.items()), f"for {str(wanted)[:200]}")


def wait_shop(agent):
    wait_names(agent, namespaces=["shop"], policies=["shop/db"], pods=["shop/web"])


def changes(agent):
    return [(TYPES[head["type"]], name_of(json.loads(one["json"])), one["gone"])
            for message in agent.messages for head in message["objects"]
            if not head["first"] and not head["last"] for one in head["objects"]]


@each_program
def test_it_requests_only_the_pods_of_its_node(program):
    with World(program, things=SHOP, page=1, plans={"watch Pod": [refuses(410)]}
               ) as (api, agent, kube):
        api.wait(lambda a: a.count("watch Pod") == 2, "for a second list and watch")
        api.happens("ADDED", pod("shop/other", "n3"))
        api.happens("ADDED", pod("shop/new"))
        wait_names(agent, pods=["shop/web", "shop/new"])
        equal([r.query.get("fieldSelector") for r in api.requests if "pods" in r.path],
              ["spec.nodeName=n1"] * 6, "selectors of two pages and a watch, twice")
        equal([r for r in api.requests if r.kind.startswith("list") and
               "resourceVersion" in r.query], [], "lists that may be out of date")


@each_program
def test_objects_are_cut_down(program):
    sidecar = {"restartPolicy": "Always", "ports": [{**HTTP, "name": "mesh"}]}
    whole = pod("shop/web", initContainers=[{"name": "once"}, {"name": "side", **sidecar}],
                containers=[{"env": [{"name": "PASSWORD", "value": "x"}] * 20_000,
                             "ports": [{"containerPort": 9}, HTTP]},
                            {"ports": [{"containerPort": 10}]}])
    whole["status"] = {"phase": "Running", "podIP": "10.32.0.2", "hostIP": "192.0.2.1"}
    mirror = {"kubernetes.io/config.mirror": "hash"}
    whole["metadata"]["annotations"].update(mirror)
    with World(program, things=[*SHOP, whole]) as (api, agent, kube):
        wait_shop(agent)
        equal(agent.held["pods"].items["shop/web"], {
            "apiVersion": "v1", "kind": "Pod", "status": {"podIP": "10.32.0.2"},
            "metadata": {"name": "web", "namespace": "shop", "uid": "uid-of-web",
                         "annotations": mirror, "labels": {"app": "web"}},
            "spec": {"initContainers": [sidecar], "containers": [{"ports": [HTTP]}]}}, "the pod")
        equal(agent.held["policies"].items["shop/db"], {
            "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "spec": SHOP[1]["spec"],
            "metadata": {"name": "db", "namespace": "shop", "uid": "uid-of-db"}}, "the policy")
        equal(agent.held["namespaces"].items["shop"], {
            "apiVersion": "v1", "kind": "Namespace",
            "metadata": {"name": "shop", "uid": "uid-of-shop", "labels": {"team": "a"}}}, "shop")


@each_program
def test_only_a_change_that_matters_is_sent(program):
    ending = copy.deepcopy(SHOP[2])
    ending["metadata"]["deletionTimestamp"] = "2026-01-02T03:04:05Z"
    ending["status"] = {"phase": "Succeeded", "podIP": "10.32.0.2"}
    with World(program, things=SHOP) as (api, agent, kube):
        wait_shop(agent)
        api.happens("MODIFIED", ending)
        api.happens("ADDED", pod("shop/new"))
        wait_names(agent, pods=["shop/web", "shop/new"])
        api.happens("MODIFIED", pod("shop/new", labels={"app": "db"}))
        agent.wait(lambda a: len(changes(a)) == 2, "for the label")
        api.happens("DELETED", ending)
        wait_names(agent, pods=["shop/new"])
        equal(changes(agent), [("pods", "shop/new", False)] * 2 + [("pods", "shop/web", True)],
              "changes")


@each_program
def test_a_restarted_agent_gets_policies_before_pods(program):
    with World(program, things=SHOP) as (api, agent, kube):
        wait_shop(agent)
        api.stop()
        agent.wait(lambda a: a.told["stale_ms"] > 0, "for the age of the objects")
        with agent.changed:
            agent.forget()
            agent.messages.clear()
        wait_shop(agent)
        equal([TYPES[head["type"]] for m in agent.messages for head in m["objects"]],
              ["namespaces", "policies", "policies", "pods"], "the order (two kinds of policies)")
        api.start()
        agent.wait(lambda a: a.told["stale_ms"] == 0, "for current objects")


@each_program
def test_the_role_of_an_older_manifest(program):
    plan = [refuses(403, message='networkpolicies.networking.k8s.io is forbidden: User "system:'
                    'serviceaccount:weft:weft" cannot list resource "networkpolicies" in API')] * 2
    with World(program, things=SHOP, plans={"list NetworkPolicy": plan}) as (api, agent, kube):
        told = agent.wait_trouble("forbids us to list network policies (403: networkpolicies")
        contains(told["trouble"], "apply the manifest of this version of Weft", "trouble")
        equal(told["stale_ms"] > 0, True, "the objects count as stale")
        agent.wait_nodes(TOLD_THREE)
        wait_shop(agent)
        agent.wait_no_trouble()
        equal(kube.count("forbids us"), 1, "lines")


@each_program
def test_huge_objects_are_closed_and_blind_nobody(program):
    labels = {f"key{i}": "v" * 60 for i in range(5000)}
    wide = policy("bad/wide")
    wide["spec"]["podSelector"] = {"matchLabels": labels}
    huge = [thing("Namespace", "bad", labels), pod("bad/pod", labels=labels), wide,
            policy("bad/rules", RULES * 10_000)]
    with World(program, things=SHOP + huge[:3]) as (api, agent, kube):
        wait_names(agent, namespaces=["shop", "bad"], pods=["shop/web", "bad/pod"])
        api.happens("ADDED", huge[3])
        wait_names(agent, policies=["shop/db", "bad/wide", "bad/rules"])
        types = {"policyTypes": ["Ingress"]}
        for kind, name, spec in (
                ("namespaces", "bad", None), ("pods", "bad/pod", None),
                ("policies", "bad/rules", {"podSelector": SHOP[1]["spec"]["podSelector"], **types}),
                ("policies", "bad/wide", types)):
            found = agent.held[kind].items[name]
            equal((found["weftShortened"], found["metadata"].get("labels"), found.get("spec")),
                  (True, None, spec), name)
        equal(agent.told["trouble"], "", "trouble")


@each_program
def test_a_tenant_with_too_many_policies_closes_only_itself(program):
    many = [thing("NetworkPolicy", f"bad/p{i:04}", podSelector={}) for i in range(4097)]
    closing = "bad/too-many-policies.weft"
    kept = ["shop/db", *map(name_of, many[:-1])]
    with World(program, things=SHOP + many) as (api, agent, kube):
        wait_names(agent, policies=["shop/db", closing])
        kube.wait_line("namespace bad has the largest")
        # The watch must have begun: libcurl silently repeats a request that got no answer at all.
        api.happens("MODIFIED", policy("shop/db", RULES * 2))
        agent.wait(lambda a: len(a.held["policies"].items["shop/db"]["spec"]["ingress"]) >
                   len(RULES), "for a change through the watch")
        api.happens("DELETED", many[-1])
        wait_names(agent, policies=kept)


def memory_kb(kube):
    with open(f"/proc/{kube.process.pid}/status", encoding="ascii") as f:
        return next(int(line.split()[1]) for line in f if line.startswith("VmRSS"))


@once
def test_a_start_in_a_cluster_of_30_000_pods(program):
    """With 6.5 KB a pod, 1,000 policies and 200 namespaces. Others list all pods on each node."""
    filler = [{"env": [{"name": "FILLER", "value": "x" * 6200}]}]
    pods = [pod(f"ns{i % 200}/p{i}", f"n{i % 1000}", containers=filler) for i in range(30_000)]
    things = pods + [policy(f"ns{i % 200}/p{i}") for i in range(1000)]
    things += [thing("Namespace", f"ns{i}", {"team": str(i)}) for i in range(200)]
    with World(program) as (api, agent, kube):
        wait_names(agent, namespaces=[], policies=[], pods=[])
        empty_kb = memory_kb(kube)
    with World(program, things=things) as (api, agent, kube):
        agent.wait(lambda a: [len(a.held[name].items) for name in TYPES[1:]] == [200, 1000, 30],
                   "for all objects")
        theirs, grown_kb = len(json.dumps(pods[0])) * len(pods), memory_kb(kube) - empty_kb
        print(f"{api.bytes_sent} bytes sent; all pods have {theirs}; {grown_kb} KB more memory")
        equal(api.bytes_sent * 100 < theirs, True, "less than a hundredth")
        equal(grown_kb < 5000 or "sanitized" in program, True, "less than 5 MB more")
