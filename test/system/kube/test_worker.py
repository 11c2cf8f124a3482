# SPDX-License-Identifier: Apache-2.0
"""Root on a worker attacks the cluster, with the pod's token, the kubelet's certificate, the secret
and weftctl. The API server, the manifest, weftd and weft-kube are real; no kubelet runs (bare.py).
n1 and n2 are the control plane, and n3 is the worker."""

import contextlib
import json
import secrets

import pytest

from wefttest import keys, wait_until
from wefttest.kube import bare, nodes, weft

pytestmark = [pytest.mark.slow, pytest.mark.time_limit(600)]

HOME = "api/v1/namespaces/weft"
LEASES = "apis/coordination.k8s.io/v1/namespaces/weft/leases"
KUBELET = ("--cert", "/mnt/pki/n3.crt", "--key", "/mnt/pki/n3.key")
INVENTED_FIELDS = [{"manager": f"m{i}", "operation": "Update", "apiVersion": "v1",
                    "fieldsType": "FieldsV1", "time": "2099-01-01T00:00:00Z",
                    "fieldsV1": {"f:metadata": {"f:annotations": {f"f:a{i}": {}}}}}
                   for i in range(12)]


@pytest.fixture(scope="module")
def kube():
    with bare.control_plane("n1", "n2", "n3", with_hosts=True) as made:
        yield made


def bearer(kube, name):
    return "-H", f"Authorization: Bearer {bare.token(kube, name)}"


def send(kube, login, method, path, body):
    """From the worker. Returns the HTTP status."""
    kind = "merge-patch+json" if method == "PATCH" else "json"
    return int(kube.node("n3").run(
        "curl", "-sS", "-m", "30", "--cacert", "/mnt/pki/ca.crt", *login, "-X", method, "-d",
        json.dumps(body), "-H", f"Content-Type: application/{kind}", "-o", "/dev/null", "-w",
        "%{http_code}", f"{kube.url}/{path}"))


def lease(name):
    return {"metadata": {"name": "weft-leader"}, "spec": {"holderIdentity": name}}


def wait_lease_guard(kube, name, refuses):
    """A policy counts from a moment after it was made."""
    login = bearer(kube, name)
    wait_until(lambda: (send(kube, login, "POST", f"{LEASES}?dryRun=All", lease(name)) == 403)
               == refuses, 60, f"{name} is refused the Lease: {refuses}", poll_s=0.5)


def assert_forbidden(kube, login, *requests):
    for request in requests:
        assert send(kube, login, *request) == 403, request


def assert_creates_nothing(kube):
    assert_forbidden(kube, bearer(kube, "n3"), ("POST", LEASES, lease("n3")),
                     ("POST", f"{HOME}/configmaps", {"metadata": {"name": "weft-ledger"}}),
                     ("POST", f"{HOME}/secrets", {"metadata": {"name": "weft"}, "type": "Opaque"}))


def assert_changes_nothing(kube, name):
    def take_lease():
        taken = kube.get("-n", "weft", "lease", "weft-leader")
        taken["spec"]["holderIdentity"] = name
        code = send(kube, login, "PUT", f"{LEASES}/weft-leader", taken)
        return code != 409 and code
    login = bearer(kube, name)
    ledger = {"metadata": {"name": "weft-ledger"}, "binaryData": {"ledger": "YQ=="}}
    disguised = {**ledger, "metadata": {"name": "weft-ledger", "managedFields": INVENTED_FIELDS}}
    assert_forbidden(kube, login, ("PUT", f"{HOME}/configmaps/weft-ledger", ledger),
                     ("PUT", f"{HOME}/configmaps/weft-ledger", disguised),
                     ("PUT", f"{HOME}/secrets/weft", {"metadata": {"name": "weft"}}),
                     ("DELETE", f"{HOME}/secrets/weft", {}))
    assert wait_until(take_lease, 60, "no renewal comes between") == 403


def assert_verbs_fail(node, reason, *verbs):
    for verb in verbs:
        done = node.weftctl(*verb.split(), check=False)
        assert done.returncode != 0 and reason in done.stderr, verb


def test_guard_follows_the_nodes_after_it_is_applied_again(kube):
    """For some other kinds of parameters, the API server would then keep a stale copy."""
    weft.name_leaders(kube, "n1")
    wait_lease_guard(kube, "n2", refuses=True)
    kube.kubectl("delete", "--all", "validatingadmissionpolicies,validatingadmissionpolicybindings")
    wait_lease_guard(kube, "n2", refuses=False)
    kube.kubectl("apply", "-f", weft.MANIFEST)
    wait_lease_guard(kube, "n2", refuses=True)
    kube.kubectl("label", "node", "n1", f"{weft.CONTROL_PLANE}-")
    wait_lease_guard(kube, "n2", refuses=False)
    weft.name_leaders(kube, "n2")
    wait_lease_guard(kube, "n1", refuses=True)


@pytest.mark.story
class TestHostileWorker:
    @pytest.fixture(scope="class")
    def weft_kubes(self, kube):
        """Starts each node's weft-kube. weft_kubes[name].close() ends it."""
        with contextlib.ExitStack() as stack:
            started = {}
            for node in reversed(kube.nodes):
                started[node.name] = stack.enter_context(contextlib.ExitStack())
                started[node.name].enter_context(bare.weft_kube_on(kube, node))
            yield started

    def test_creates_nothing_in_an_empty_cluster(self, kube):
        weft.name_leaders(kube, "n1", "n2")
        wait_lease_guard(kube, "n3", refuses=True)
        assert_creates_nothing(kube)

    def test_cannot_offer_a_ledger_of_its_own(self, kube, weft_kubes):
        """Before there is a ConfigMap, the worker creates a cluster with the secret. We create
        that ourselves, because weft-kube would wait for its agent."""
        n1, n2, n3 = kube.nodes
        kube.kubectl("-n", "weft", "create", "secret", "generic", "weft",
                     f"--from-literal=secret={secrets.token_hex(32)}")
        keys.provide(n3.root("/var/lib/weft"), creates=True)
        n3.agent.start(n3.write_secret(weft.secret(kube)))
        n3.agent.wait_ready()
        keys.provide(n1.root("/var/lib/weft"))  # Otherwise the real weftd on n3 would refuse it.
        n1.agent.start("--kube=on")
        n3.agent.wait_log("its ledger is stored outside Kubernetes")
        n3.agent.wipe()
        for node in (n2, n3):
            node.agent.start("--kube=on")
        for node in kube.nodes:
            node.agent.wait_ready()

    def test_weftctl_refuses_to_change_the_ledger(self, kube):
        assert_verbs_fail(kube.node("n3"), "control-plane", "leader move", "set max-blocks 1",
                          "range 10.32.0.0/11 --yes")

    def test_cannot_promote_itself(self, kube):
        label = {"metadata": {"labels": {weft.CONTROL_PLANE: ""}}}
        listing = {"metadata": {"annotations": {"weft/leaders": "n1,n2,n3"}}}
        mint = f"{HOME}/serviceaccounts/weft/token"
        pod = {"apiVersion": "v1", "kind": "Pod", "name": "n1",
               "uid": kube.get("-n", "weft", "pod", "n1")["metadata"]["uid"]}
        for login in (KUBELET, bearer(kube, "n3")):
            # It may write its own annotation, which counts for nothing.
            assert send(kube, login, "PATCH", "api/v1/nodes/n3/status", listing) == 200
            assert_forbidden(
                kube, login, ("PATCH", "api/v1/nodes/n3", label),
                ("PATCH", "api/v1/nodes/n3/status", label),
                ("PATCH", "api/v1/nodes/n1/status", listing), ("DELETE", "api/v1/nodes/n1", {}),
                ("POST", LEASES, lease("n3")), ("POST", mint, {"spec": {}}),
                ("POST", mint, {"spec": {"boundObjectRef": pod}}))

    def test_writes_neither_lease_ledger_nor_secret(self, kube):
        assert_creates_nothing(kube)
        assert_changes_nothing(kube, "n3")

    def test_other_control_plane_node_takes_over(self, kube, weft_kubes):
        kube.node("n2").weftctl("leader", "move")
        weft_kubes["n2"].close()
        kube.node("n2").agent.kill()
        weft.wait_leader(kube, "n1")

    def test_leader_refuses_forwarded_verbs(self, kube):
        """Without --kube, an agent forwards them to the leader."""
        n1, _, n3 = kube.nodes
        n3.agent.kill()
        n3.agent.start(n3.write_secret(weft.secret(kube)), "--peer", n1.address)
        n3.agent.wait_ready()
        assert_verbs_fail(n3, "Kubernetes", "set max-blocks 1", "forget n2 --yes")

    def test_gets_neither_name_nor_blocks_of_a_dead_node(self, kube):
        n1, _, n3 = kube.nodes
        blocks = nodes.blocks_of("n2", n1)
        n3.agent.wipe()
        n3.agent.start("--kube=on", name="n2")
        n3.agent.wait_log("does not confirm")
        assert blocks and nodes.blocks_of("n2", n1) == blocks
        n3.agent.wipe()
        n3.agent.start("--kube=on")
        n3.agent.wait_ready()

    def test_lead_follows_the_label_after_the_guard_is_applied_again(self, kube):
        kube.kubectl("delete", "validatingadmissionpolicy,validatingadmissionpolicybinding",
                     "weft-leaders")
        wait_lease_guard(kube, "n3", refuses=False)
        kube.kubectl("apply", "-f", weft.MANIFEST)
        wait_lease_guard(kube, "n3", refuses=True)
        weft.name_leaders(kube, "n2", "n3")
        kube.node("n3").agent.wait_log("n2 does not list this node")
        weft.name_leaders(kube, "n3")
        weft.wait_leader(kube, "n3")
        assert_changes_nothing(kube, "n1")

    def test_any_node_leads_without_a_control_plane(self, kube, weft_kubes):
        n1, _, n3 = kube.nodes
        weft_kubes["n3"].close()
        n3.agent.kill()
        assert n1.agent.status("leader")["any_may_lead"] is False
        kube.kubectl("delete", "node", "n3")
        weft.wait_leader(kube, "n1")
        assert n1.agent.status("leader")["any_may_lead"] is True
