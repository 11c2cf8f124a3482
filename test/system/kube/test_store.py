# SPDX-License-Identifier: Apache-2.0
"""weft-kube and the manifests against a real API server (bare.py): compare-and-set, the admission
policies, the reviews of tokens, the read of a Node, the Event. Then a real weftd moves its file
there."""

import base64
import os

import pytest

from wefttest import NotYet, keys, step, wait_until
from wefttest.kube import bare, fleet, kubetest, networks, weft
from wefttest.kube.kubectl import dry_run
from wefttest.kube.weftkube import (
    CHANGED,
    DONE,
    FAILED,
    NO,
    READ_HEAD,
    READ_LEASE,
    READ_LEDGER,
    WRITE_LEASE,
    WRITE_LEDGER,
    YES,
)
from wefttest.layout import TOOLS

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(600)]


def write(agent, size=100):
    return agent.call(WRITE_LEDGER, replaces=agent.call(READ_LEDGER)["revision"], head="a=b",
                      value=os.urandom(size))


def wait_answer(call):
    """A role counts a moment after it was made."""
    return wait_until(lambda: said if (said := call())["result"] == DONE else NotYet(str(said)),
                      30, "a write is stored", poll_s=0.3)


def check_compare_and_set(cluster, n1):
    for read, put, fields in ((READ_LEASE, WRITE_LEASE, lambda: {}),
                              (READ_LEDGER, WRITE_LEDGER, lambda: {"value": os.urandom(9)})):
        assert wait_answer(lambda: n1.call(read))["revision"] == "", "an absent object"
        first = wait_answer(lambda: n1.call(put, **fields()))["revision"]
        assert ([n1.call(put, replaces=old, **fields())["result"] for old in (first, first, "")] ==
                [DONE, CHANGED, CHANGED]), "a write, a stale one, a second create"
    assert write(n1, 1 << 20)["result"] == FAILED, "a write of more than 1 MiB"
    last = write(n1, 1_000_000)["revision"]
    assert len(n1.call(READ_LEDGER)["value"]) == 1_000_000, "bytes read"
    wait_until(lambda: n1.call(READ_HEAD)["head"] == "a=b", 10, "the head")
    cluster.kubectl("-n", weft.NAMESPACE, "delete", "configmap", "weft-ledger")
    assert n1.call(WRITE_LEDGER, replaces=last)["result"] == CHANGED, "a write after a delete"


def check_thief(cluster):
    """Requests that weft-kube never makes, with the tokens of n1 (the holder) and n2."""
    tokens = {node: bare.token(cluster, node) for node in ("n1", "n2")}
    ledger = cluster.get("-n", weft.NAMESPACE, "configmap", "weft-ledger")

    def refused(node, words, *request, **more):
        said = dry_run(cluster, tokens[node], *request, **more)
        assert words in said.get("message", ""), f"{node}: {request} is answered with {said}"

    def put(node, words, change, **metadata):
        refused(node, words, "PUT", "namespaces/weft/configmaps/weft-ledger",
                {**ledger, **change, "metadata": {**ledger["metadata"], **metadata}})
    put("n1", "may not set", {"immutable": True})
    put("n1", "may not set", {}, finalizers=["weft.test/stay"])
    refused("n1", "cannot delete", "DELETE", "namespaces/weft/configmaps/weft-ledger")
    for name, spec, words in (("weft-leader", {"holderIdentity": "n1"}, "only for itself"),
                              ("weft-leader", {}, "only for itself"),
                              ("other", {"holderIdentity": "n2"}, "may write only")):
        refused("n2", words, "POST", "namespaces/weft/leases",
                {"metadata": {"name": name}, "spec": spec}, api="apis/coordination.k8s.io/v1")


def check_questions(cluster, n1):
    bare.create(cluster, "ServiceAccount", "weft", "default")
    bare.create_pod(cluster, "n2", "default")
    proof = bare.token(cluster, "n2", "--audience=weft")
    bad = (bare.token(cluster, "n2"), proof[:-9],
           bare.token(cluster, "n2", "--audience=weft", namespace="default"),
           cluster.kubectl("-n", "weft", "create", "token", "weft", "--audience=weft").strip())
    good, *found = n1.ask(*({"token": token} for token in (proof, *bad)))
    assert ((good["result"], good["node"], good["node_uid"]) ==
            (YES, "n2", cluster.get("node", "n2")["metadata"]["uid"])), "an agent's token"
    assert [f["result"] for f in found] == [NO] * len(bad), "other tokens"
    assert dry_run(cluster, proof, "GET", "nodes").get("code") == 401, "the proof as a login"
    cluster.kubectl("delete", "node", "n2")
    assert [f["result"] for f in n1.ask({"node": "n1"}, {"node": "n2"})] == [YES, NO], "Nodes"


def check_event(cluster, n1):
    def wait_shown(text):
        wait_until(lambda: text in cluster.kubectl("describe", "node", "n1"), 30, text, poll_s=1)
    n1.now(lost="recreate default/first")
    wait_shown("default/first")
    with bare.agent(cluster, "n1") as restarted:
        restarted.now(lost="recreate default/second")
        wait_shown("default/second")
    event, token = cluster.get("event", "n1.weft"), bare.token(cluster, "n1")
    for name, kind, about, reason in (("more", "Node", "n1", "PodAddressLost"),
                                      ("n2.weft", "Node", "n2", "PodAddressLost"),
                                      ("n1.weft", "Pod", "n1", "PodAddressLost"),
                                      ("n1.weft", "Node", "n1", "Rebooted")):
        said = dry_run(cluster, token, "PUT", f"namespaces/default/events/{name}",
                       {**event, "metadata": {"name": name}, "reason": reason,
                        "involvedObject": {"kind": kind, "name": about}})
        assert "only one Event" in said["message"], f"a foreign Event is answered with {said}"


def check_move(cluster):
    """A plain host with the ledger in its file becomes the Node n1."""
    host = cluster.control
    cluster.kubectl("-n", weft.NAMESPACE, "delete", "configmap/weft-ledger", "lease/weft-leader")
    secret = base64.b64decode(cluster.get("secret", "weft", "-n", weft.NAMESPACE)["data"]["secret"])
    host.run("sh", "-c", "umask 077; cat >/run/secret", stdin=secret.decode())
    keys.provide(host.root("/var/lib/weft"), creates=True)
    argv = ("weftd", f"{TOOLS}/weftd", "--name=n1", "--node-ip", host.address)
    weftd = host.start(*argv, "--secret-file=/run/secret")
    networks.wait_weftd(host)
    blocks = fleet.blocks_of("n1", host)
    weftd.kill()
    weftd = host.start(*argv, "--kube=on")
    wait_until(lambda: "the API server lists" in weftd.log_text(), 60, "weft-kube reports")
    networks.wait_weftd(host)
    assert not weft.head(cluster), "the ledger has moved by itself"
    host.run(f"{TOOLS}/weftctl", "leader", "move", "store:kubernetes")
    assert weft.head(cluster)["term"] == "2", "the stored term"
    version = int(weft.head(cluster)["version"])
    host.run(f"{TOOLS}/weftctl", "set", "reclaim", "manual")
    assert int(weft.head(cluster)["version"]) > version, "the setting is not in the ConfigMap"
    weftd.kill()
    host.run("rm", "/var/lib/weft/leader.log")
    weftd.start()
    wait_until(lambda: weft.head(cluster)["term"] == "3" and fleet.blocks_of("n1", host) == blocks,
               90, "the next term has the blocks of the file", poll_s=1)


def check_weft_kube(cluster):
    with bare.agent(cluster, "n1") as n1, bare.agent(cluster, "n2") as n2:
        check_compare_and_set(cluster, n1)
        step("a write replaces only what was read")
        wait_answer(lambda: write(n2))
        check_thief(cluster)
        step("a node writes only the ledger and the Lease, and cannot pin them")
        check_questions(cluster, n1)
        step("only an agent's token proves a node")
        check_event(cluster, n1)
        step("a node writes one Event, about itself")


def run_steps():
    with bare.control_plane("n1", "n2") as cluster:
        check_weft_kube(cluster)
        with bare.weft_kube(cluster, "n1", cluster.control.root("/run/weft/kube.sock")):
            check_move(cluster)
            step("weftctl leader move has put a file into the API server")


def test_store():
    kubetest.main(run_steps)
