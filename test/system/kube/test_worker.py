# SPDX-License-Identifier: Apache-2.0
"""Root on a worker attacks the cluster, with the pod's token, the kubelet's certificate, the secret
and weftctl. The API server, the manifest, weftd and weft-kube are real; no kubelet runs (bare.py).
n1 and n2 are the control plane, and n3 is the worker."""

import contextlib
import json

import pytest

from wefttest import NotYet, keys, step, wait_until
from wefttest.kube import bare, fleet, kubetest, weft, weftkube
from wefttest.layout import TOOLS
from wefttest.shared.kube_worker import (
    LEASES,
    bearer,
    lease,
    send,
    start_agent,
    wait_guard,
    wait_log,
    wipe,
)

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(900)]

HOME = "api/v1/namespaces/weft"
KUBELET = ("--cert", "/mnt/pki/n3.crt", "--key", "/mnt/pki/n3.key")
INVENTED = [{"manager": f"m{i}", "operation": "Update", "apiVersion": "v1",
             "fieldsType": "FieldsV1", "time": "2099-01-01T00:00:00Z",
             "fieldsV1": {"f:metadata": {"f:annotations": {f"f:a{i}": {}}}}} for i in range(12)]


def check_refused(cluster, *attacks):
    codes = [(*attack[1:3], send(cluster, *attack)) for attack in attacks]
    assert [one for one in codes if one[2] != 403] == [], "attacks that were not forbidden"


def check_creates(cluster):
    token = bearer(cluster, "n3")
    check_refused(
        cluster, (token, "POST", LEASES, lease("n3")),
        (token, "POST", f"{HOME}/configmaps", {"metadata": {"name": "weft-ledger"}}),
        (token, "POST", f"{HOME}/secrets", {"metadata": {"name": "weft"}, "type": "Opaque"}))


def check_writes(cluster, name="n3"):
    token = bearer(cluster, name)
    ledger = {"metadata": {"name": "weft-ledger"}, "binaryData": {"ledger": "YQ=="}}
    taken = cluster.get("-n", "weft", "lease", "weft-leader")
    taken["spec"]["holderIdentity"] = name

    def take():
        taken["metadata"] = cluster.get("-n", "weft", "lease", "weft-leader")["metadata"]
        code = send(cluster, token, "PUT", f"{LEASES}/weft-leader", taken)
        return code != 409 and code
    check_refused(
        cluster, (token, "PUT", f"{HOME}/configmaps/weft-ledger", ledger),
        (token, "PUT", f"{HOME}/configmaps/weft-ledger",
         {**ledger, "metadata": {"name": "weft-ledger", "managedFields": INVENTED}}),
        (token, "PUT", f"{HOME}/secrets/weft", {"metadata": {"name": "weft"}}),
        (token, "DELETE", f"{HOME}/secrets/weft", {}))
    assert wait_until(take, 30, "no renewal comes between") == 403, "taking the Lease"


def check_promotion(cluster):
    label = {"metadata": {"labels": {weft.CONTROL_PLANE: ""}}}
    listing = {"metadata": {"annotations": {"weft/leaders": "n1,n2,n3"}}}
    mint = f"{HOME}/serviceaccounts/weft/token"
    pod = {"apiVersion": "v1", "kind": "Pod", "name": "n1",
           "uid": cluster.get("-n", "weft", "pod", "n1")["metadata"]["uid"]}
    for login in (KUBELET, bearer(cluster, "n3")):
        assert send(cluster, login, "PATCH", "api/v1/nodes/n3/status", listing) == 200, (
            "its own annotation, which counts for nothing")
        check_refused(
            cluster, (login, "PATCH", "api/v1/nodes/n3", label),
            (login, "PATCH", "api/v1/nodes/n3/status", label),
            (login, "PATCH", "api/v1/nodes/n1/status", listing),
            (login, "DELETE", "api/v1/nodes/n1", {}), (login, "POST", LEASES, lease("n3")),
            (login, "POST", mint, {"spec": {}}),
            (login, "POST", mint, {"spec": {"boundObjectRef": pod}}))


def check_own_ledger(cluster):
    """Before there is a ConfigMap, the worker creates a cluster of its own with the secret."""
    n1, _, n3 = cluster.nodes
    cluster.kubectl("-n", "weft", "wait", "--for=create", "secret/weft", "--timeout=90s")
    n3.run("sh", "-c", "umask 077; base64 -d >/run/secret",
           stdin=cluster.get("-n", "weft", "secret", "weft")["data"]["secret"])
    keys.provide(n3.root("/var/lib/weft"), creates=True)
    start_agent(n3, "--secret-file=/run/secret")
    fleet.wait_agent(n3)
    start_agent(n1)
    wait_log(n3, "its ledger is a file")
    wipe(n3)


def check_verbs(worker):
    for verb in ("leader move", "set max-blocks 1", "range 10.32.0.0/11 --yes"):
        done = worker.run(f"{TOOLS}/weftctl", *verb.split(), check=False)
        assert done.returncode and "only control-plane" in done.stderr, f"{verb}: {done}"


def check_hostile_agent(cluster):
    """Without --kube an agent forwards verbs to the leader. Then it claims the dead n2's name."""
    n1, _, n3 = cluster.nodes
    blocks = fleet.blocks_of("n2", n1)
    n3.daemons["weftd"].kill()
    start_agent(n3, "--secret-file=/run/secret", "--peer", n1.address)
    fleet.wait_agent(n3)
    for verb in ("set max-blocks 1", "forget n2 --yes"):
        done = n3.run(f"{TOOLS}/weftctl", *verb.split(), check=False)
        assert done.returncode and "it is in Kubernetes" in done.stderr, f"{verb}: {done}"
    wipe(n3)
    n3.start("weftd", f"{TOOLS}/weftd", "--name=n2", "--node-ip", n3.address, "--kube=on")
    wait_log(n3, "does not confirm")
    assert blocks and fleet.blocks_of("n2", n1) == blocks, "n2 has lost blocks"
    wipe(n3)
    start_agent(n3)
    fleet.wait_agent(n3)


def wait_leader(cluster, name):
    fleet.timed(lambda: (head := weft.head(cluster))["node"] == name or NotYet(str(head)), 120,
                f"{name} leads")


def notes(node):
    return node.run(f"{TOOLS}/weftctl", "status", check=False).stdout.count("any node may lead")


def check_changes(cluster, kubes):
    n1, n2, n3 = cluster.nodes
    n2.run(f"{TOOLS}/weftctl", "leader", "move")
    kubes["n2"].close()
    n2.daemons["weftd"].kill()
    wait_leader(cluster, "n1")
    check_hostile_agent(cluster)
    step("a hostile agent changes no setting, and gets neither the name nor the blocks of a node")
    cluster.kubectl("delete", "validatingadmissionpolicy,validatingadmissionpolicybinding",
                    "weft-leaders")
    wait_guard(cluster, "n3", False)
    cluster.kubectl("apply", "-f", weft.MANIFEST)
    wait_guard(cluster, "n3")
    weft.name_leaders(cluster, "n2", "n3")
    wait_log(n3, "n2 does not list this node")
    weft.name_leaders(cluster, "n3")
    wait_leader(cluster, "n3")
    check_writes(cluster, "n1")
    step("the lead follows the label, also after the policy was deleted and applied again")
    kubes["n3"].close()
    n3.daemons["weftd"].kill()
    assert notes(n1) == 0, "notes with a control plane"
    cluster.kubectl("delete", "node", "n3")
    wait_leader(cluster, "n1")
    assert notes(n1) == 1, "notes without a control plane"
    step("without control-plane Nodes any node leads, and status says so")


def run_steps():
    with bare.control_plane("n1", "n2", "n3") as cluster, contextlib.ExitStack() as stack:
        weft.name_leaders(cluster, "n1", "n2")
        nodes, kubes = [cluster.make_node(f"n{i}", i) for i in (1, 2, 3)], {}
        wait_guard(cluster, "n3")
        check_creates(cluster)
        for node in reversed(nodes):
            cluster.kubectl("patch", "node", node.name, "--subresource=status", "-p", json.dumps(
                {"status": {"addresses": [{"type": "InternalIP", "address": node.address}]}}))
            kubes[node.name] = stack.enter_context(contextlib.ExitStack())
            kube = kubes[node.name].enter_context(
                bare.weft_kube(cluster, node.name, node.root("/run/weft/kube.sock")))
            weftkube.write(kube.proof, bare.token(cluster, node.name, "--audience=weft"))
        check_own_ledger(cluster)
        step("a worker that comes first chooses neither the secret nor the leader")
        for node in nodes[1:]:
            start_agent(node)
        for node in nodes:
            fleet.wait_agent(node)
        check_verbs(nodes[2])
        check_promotion(cluster)
        check_creates(cluster)
        check_writes(cluster)
        step("a worker writes neither the Lease, the ledger nor the Secret")
        check_changes(cluster, kubes)


def test_worker():
    kubetest.main(run_steps)
