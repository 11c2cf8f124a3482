# SPDX-License-Identifier: Apache-2.0
"""The real helm installs Weft into kube-system, upgrades it and rolls it back under a stream, and
removes it, by the manual's commands. Then weft.yaml is applied, and other tools take it over."""

import json
import secrets

import pytest

from wefttest import NotYet, build_directory, layout, step, traffic, wait_until
from wefttest.kube import chart, faults, kubetest, networks, operating, pods, weft
from wefttest.kube.kubectl import dry_run
from wefttest.kube.kubernetes import Kubernetes
from wefttest.shared.kube_install import check_narrowed, check_secrets_narrowed, state, token_of

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(900)]

LEADER = "node-restriction.kubernetes.io/weft-leader"
VALUES = {"leaderLabel": LEADER, "range": "10.64.0.0/16"}
HOME = "kube-system"


def check_guards(cluster):
    """Each of the five admission policies refuses something. Only n1 may lead."""
    check_narrowed(cluster)
    check_secrets_narrowed(cluster)
    token = token_of(cluster.node("n2"))
    ledger = {"metadata": {"name": "weft-ledger"}}
    event = {"metadata": {"name": "other"}, "reason": "Other",
             "involvedObject": {"kind": "Node", "name": "n1"}}
    for words, *request in (
            ("n1 does not list", "PUT", f"namespaces/{HOME}/configmaps/weft-ledger", ledger),
            ("only one Event", "POST", "namespaces/default/events", event)):
        answer = dry_run(cluster, token, *request)
        assert words in answer.get("message", ""), f"{request} is not refused: {answer}"
    assert weft.leader(cluster).name == "n1", "the leader"
    step("all guards are in force in kube-system, and the chosen label says who leads")


def check_hint(cluster, desk):
    worker = weft.agent_pods(cluster)["n2"]["metadata"]["name"]
    verb = ("set", "max-blocks", "50")
    for done in (operating.weftctl(cluster, *verb, where=worker),
                 cluster.node("n2").run(f"{layout.TOOLS}/weftctl", *verb, check=False)):
        assert "next: kubectl" in done.stderr, f"a worker prints no command: {done}"
        desk.type(done.stderr.partition("next: ")[2].splitlines()[0] + " </dev/null")
    step("the command that weftctl prints works as it stands, from a pod and from a host")


def has_metrics(cluster):
    return {cluster.outside.run("curl", "-sf", "-m", "5", f"{node.address}:6786/metrics",
                                check=False).returncode == 0 for node in cluster.nodes}


def check_life(cluster, desk):
    faults.start_load(cluster, 4)
    load = pods.places(cluster, "default")
    assert load[0].machine is not load[-1].machine and load[0].address.startswith("10.64."), (
        "the pods are on one node, or outside the range")
    with traffic.Stream(load[0], load[-1]) as stream:
        desk.install(**VALUES, monitoring={"enabled": True})
        assert has_metrics(cluster) == {True}, "metrics after the upgrade"
        desk.type(f"helm -n {HOME} rollback weft")
        weft.wait_rolled_out(cluster)
        assert has_metrics(cluster) == {False}, "metrics after the rollback"
        desk.type(f"helm -n {HOME} uninstall weft --cascade=foreground --wait")
        desk.install(**VALUES)
        faults.must_lose_nothing(stream, "helm upgraded, rolled back, uninstalled and installed")
    faults.end_load(cluster)


def check_removal(cluster, desk, before):
    desk.type(f"helm -n {HOME} uninstall weft")
    desk.reset()
    assert [state(cluster, node) for node in cluster.nodes] == before, "the nodes"
    left = cluster.kubectl("get", "-A", "-o", "name", "cm,lease,secret,ds,sa,role,clusterrole,"
                           "validatingadmissionpolicy")
    assert "weft" not in left, f"objects are left: {left}"
    step("removed: every node is as before, and no object is left")


def wait_logs(cluster, words):
    def all_say():
        said = cluster.kubectl("-n", weft.NAMESPACE, "logs", "ds/weft", "-c", "weft-kube",
                               "--all-pods", check=False).stdout
        return said.count(words) >= len(cluster.nodes) or NotYet(said[-400:])
    wait_until(all_say, 90, words, poll_s=1)


def check_own_secret(cluster, desk):
    """Under GitOps the Secret may come later than the pods."""
    desk.type(f"helm install weft deploy/chart -n {HOME} "
              f"--set existingSecret=ours,apiServer={cluster.url}")
    wait_logs(cluster, f"asking {cluster.url}")
    wait_logs(cluster, f"Secret {HOME}/ours does not exist")
    answer = dry_run(cluster, token_of(cluster.node("n2")), "POST",
                     f"namespaces/{HOME}/secrets", {"metadata": {"name": "weft"}})
    assert "cannot create" in json.dumps(answer), f"it may create a Secret: {answer}"
    cluster.kubectl("-n", HOME, "create", "secret", "generic", "ours",
                    f"--from-literal=secret={secrets.token_hex(32)}")
    weft.wait_rolled_out(cluster)
    desk.reset()
    cluster.get("-n", HOME, "secret", "ours")
    step("the agents wait for an own Secret at the given API server, and the reset leaves it")


def check_takeover(cluster, desk):
    weft.NAMESPACE = "weft"
    weft.install(cluster)
    cluster.kubectl("apply", "--server-side", "-f", weft.MANIFEST)
    desk.type(chart.block("helm install", "install/helm.md"))
    assert cluster.get("-n", "weft", "ds", "weft")["metadata"]["generation"] == 1, (
        "versions of the DaemonSet")
    desk.type("helm upgrade weft deploy/chart -n weft --force-conflicts --set fastPath=off")
    weft.wait_rolled_out(cluster)
    step("server-side apply, and then helm, take over from kubectl apply, and restart no pod")


def run_steps():
    weft.NAMESPACE = HOME
    chart.helm_directory()
    with kubetest.told(Kubernetes(2, build=build_directory())) as cluster:
        desk = chart.Desk(cluster)
        weft.load_image(cluster)
        weft.name_leaders(cluster, "n2")  # The chosen label must win over this one.
        cluster.kubectl("label", "node", "n1", f"{LEADER}=")
        before = [state(cluster, node) for node in cluster.nodes]
        desk.install(**VALUES)
        networks.wait_ready(cluster)
        check_guards(cluster)
        check_hint(cluster, desk)
        check_life(cluster, desk)
        check_removal(cluster, desk, before)
        check_own_secret(cluster, desk)
        check_takeover(cluster, desk)


def test_helm():
    kubetest.main(run_steps)
