# SPDX-License-Identifier: Apache-2.0
"""The real helm installs Weft into kube-system, upgrades it, rolls it back and removes it, by the
manual's commands."""

import secrets

import pytest

from wefttest import traffic
from wefttest.kube import admission, chart, pods, weft, workloads
from wefttest.kube.admission import dry_run, refusing_policy, token_of
from wefttest.kube.kubernetes import Kubernetes

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(600)]

HOME = "kube-system"
LEADER = "node-restriction.kubernetes.io/weft-leader"
VALUES = {"leaderLabel": LEADER, "range": "10.64.0.0/16"}


@pytest.fixture(scope="module")
def kube():
    chart.helm_directory()  # Without helm, skip before a cluster starts.
    with Kubernetes(2, weft_namespace=HOME) as made:
        weft.load_image(made)
        weft.name_leaders(made, "n2")  # The chosen label must win over this one.
        made.kubectl("label", "node", "n1", f"{LEADER}=")
        yield made


@pytest.fixture(scope="module")
def helm(kube):
    return chart.HelmShell(kube)


@pytest.fixture(scope="module", autouse=True)
def footprints_before(kube):
    return [weft.footprint(kube, node) for node in kube.nodes]


def test_chosen_label_says_who_leads(kube, helm):
    helm.install(**VALUES)
    kube.wait_nodes_ready()
    assert weft.leader(kube).name == "n1"


def test_all_five_admission_policies_are_in_force(kube):
    admission.assert_writes_only_own_condition(kube)
    admission.assert_creates_no_other_configmap(kube)
    admission.assert_reaches_no_other_secret(kube)
    token = token_of(kube.node("n2"))
    answer = dry_run(kube, token, "PUT", f"namespaces/{HOME}/configmaps/weft-ledger",
                     {"metadata": {"name": "weft-ledger"}})
    assert refusing_policy(answer) == "weft-leaders" and " n1 " in answer["message"]
    event = {"metadata": {"name": "other"}, "reason": "Other",
             "involvedObject": {"kind": "Node", "name": "n1"}}
    answer = dry_run(kube, token, "POST", "namespaces/default/events", event)
    assert refusing_policy(answer) == "weft-event"


@pytest.mark.parametrize("where", ["pod", "host"])
def test_command_that_a_worker_prints_works(kube, helm, where):
    verb = ("set", "max-blocks", "50")
    if where == "pod":
        done = weft.weftctl(kube, *verb, pod=weft.agent_pods(kube)["n2"])
    else:
        done = kube.node("n2").weftctl(*verb, check=False)
    assert "next: kubectl" in done.stderr
    helm.type(done.stderr.partition("next: ")[2].splitlines()[0] + " </dev/null")


def test_upgrade_rollback_and_reinstall_lose_no_packet(kube, helm):
    def has_metrics():
        return [bool(pods.try_http(kube.outside, node.address, 6786, "metrics", 10))
                for node in kube.nodes]
    workloads.start_idle_pods(kube, 4)
    first, *_, last = pods.running(kube, "default")
    assert first.node is not last.node and first.address.startswith("10.64.")
    with traffic.Stream(first, last) as stream:
        helm.install(**VALUES, monitoring={"enabled": True})
        assert has_metrics() == [True, True]
        helm.type(f"helm -n {HOME} rollback weft")
        weft.wait_rolled_out(kube)
        assert has_metrics() == [False, False]
        helm.type(f"helm -n {HOME} uninstall weft --cascade=foreground --wait")
        helm.install(**VALUES)
        stream.assert_no_loss()
    workloads.end_idle_pods(kube)


def test_reset_leaves_nothing(kube, helm, footprints_before):
    helm.type(f"helm -n {HOME} uninstall weft")
    helm.reset()
    assert [weft.footprint(kube, node) for node in kube.nodes] == footprints_before
    assert "weft" not in kube.kubectl("get", "-A", "-o", "name", "cm,lease,secret,ds,sa,role,"
                                      "clusterrole,validatingadmissionpolicy")


def test_agents_wait_for_an_existing_secret(kube, helm):
    """Under GitOps the Secret may come later than the pods. A reset leaves it."""
    helm.type(f"helm install weft deploy/chart -n {HOME} "
              f"--set existingSecret=ours,apiServer={kube.url}")
    for value in (kube.url, f"Secret {HOME}/ours"):
        weft.wait_logs(kube, HOME, "ds/weft", "weft-kube", value)
    answer = dry_run(kube, token_of(kube.node("n2")), "POST", f"namespaces/{HOME}/secrets",
                     {"metadata": {"name": "weft"}})
    assert "cannot create" in answer["message"]  # RBAC says so.
    kube.kubectl("-n", HOME, "create", "secret", "generic", "ours",
                 f"--from-literal=secret={secrets.token_hex(32)}")
    weft.wait_rolled_out(kube)
    helm.reset()
    kube.get("-n", HOME, "secret", "ours")


def test_other_tools_take_over_from_kubectl_without_a_restart(kube, helm):
    kube.weft_namespace = "weft"
    weft.install(kube)
    kube.kubectl("apply", "--server-side", "-f", weft.MANIFEST)
    helm.type(chart.block("helm install", "install/helm.md").replace("CHART", "deploy/chart"))
    assert kube.get("-n", "weft", "ds", "weft")["metadata"]["generation"] == 1
    helm.type("helm upgrade weft deploy/chart -n weft --force-conflicts --set fastPath=off")
    weft.wait_rolled_out(kube)
