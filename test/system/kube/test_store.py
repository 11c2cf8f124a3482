# SPDX-License-Identifier: Apache-2.0
"""weft-kube and the manifest against a real API server, with fake agents (bare.py). In the end a
real weftd moves its ledger from a file to that server."""

import os

import pytest

from wefttest import NotYet, keys, wait_until
from wefttest.kube import bare, nodes, weft
from wefttest.kube.admission import dry_run, refusing_policy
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

pytestmark = [pytest.mark.slow, pytest.mark.time_limit(600)]

LEDGER = "namespaces/weft/configmaps/weft-ledger"


@pytest.fixture(scope="module")
def kube():
    with bare.control_plane("n1", "n2") as made:
        yield made


def write_ledger(agent, size=100):
    return agent.call(WRITE_LEDGER, replaces=agent.call(READ_LEDGER)["revision"], head="a=b",
                      value=os.urandom(size))


def wait_done(call):
    """A role counts from a moment after it was made."""
    return wait_until(lambda: said if (said := call())["result"] == DONE else NotYet(str(said)),
                      60, "the call succeeds", poll_s=0.3)


@pytest.mark.story
class TestFakeAgents:
    @pytest.fixture(scope="class")
    def n1(self, kube):
        with bare.agent(kube, "n1") as agent:
            yield agent

    @pytest.fixture(scope="class")
    def n2(self, kube):
        with bare.agent(kube, "n2") as agent:
            yield agent

    @pytest.mark.parametrize("read, write", [(READ_LEASE, WRITE_LEASE),
                                             (READ_LEDGER, WRITE_LEDGER)], ids=["lease", "ledger"])
    def test_write_replaces_only_what_was_read(self, n1, n2, read, write):
        def put(**fields):
            value = {"value": os.urandom(9)} if write == WRITE_LEDGER else {}
            return n1.call(write, **fields, **value)
        assert wait_done(lambda: n1.call(read))["revision"] == ""
        first = wait_done(put)["revision"]
        assert put(replaces=first)["result"] == DONE
        assert put(replaces=first)["result"] == CHANGED
        assert put(replaces="")["result"] == CHANGED

    def test_ledger_may_have_a_megabyte(self, n1):
        assert write_ledger(n1, 1 << 20)["result"] == FAILED
        write_ledger(n1, 1_000_000)
        assert len(n1.call(READ_LEDGER)["value"]) == 1_000_000
        wait_until(lambda: n1.call(READ_HEAD)["head"] == "a=b", 60, "the head")

    def test_write_notices_a_delete(self, kube, n1, n2):
        last = n1.call(READ_LEDGER)["revision"]
        kube.kubectl("-n", "weft", "delete", "configmap", "weft-ledger")
        assert n1.call(WRITE_LEDGER, replaces=last)["result"] == CHANGED
        wait_done(lambda: write_ledger(n2))

    def test_stolen_token_cannot_pin_or_delete_the_ledger(self, kube):
        token = bare.token(kube, "n1")
        ledger = kube.get("-n", "weft", "configmap", "weft-ledger")
        with_finalizer = {**ledger["metadata"], "finalizers": ["weft.test/stay"]}
        for change in ({"immutable": True}, {"metadata": with_finalizer}):
            assert refusing_policy(dry_run(kube, token, "PUT", LEDGER, ledger | change)) == (
                "weft-store")
        assert "cannot delete" in dry_run(kube, token, "DELETE", LEDGER)["message"]  # RBAC says so.

    def test_stolen_token_takes_only_our_lease_for_its_own_node(self, kube):
        token = bare.token(kube, "n2")
        for name, spec in (("weft-leader", {"holderIdentity": "n1"}), ("weft-leader", {}),
                           ("other", {"holderIdentity": "n2"})):
            answer = dry_run(kube, token, "POST", "namespaces/weft/leases",
                             {"metadata": {"name": name}, "spec": spec},
                             api="apis/coordination.k8s.io/v1")
            assert refusing_policy(answer) == "weft-store", (name, spec)

    def test_only_an_agents_token_proves_a_node(self, kube, n1):
        bare.create(kube, "ServiceAccount", "weft", "default")
        bare.create_pod(kube, "n2", "default")
        proof = bare.token(kube, "n2", "--audience=weft")
        bad = (bare.token(kube, "n2"), proof[:-9],
               bare.token(kube, "n2", "--audience=weft", namespace="default"),
               kube.kubectl("-n", "weft", "create", "token", "weft", "--audience=weft").strip())
        good, *others = n1.ask(*({"jwt": token} for token in (proof, *bad)))
        assert (good["result"], good["node"]) == (YES, "n2")
        assert good["node_uid"] == kube.get("node", "n2")["metadata"]["uid"]
        assert [finding["result"] for finding in others] == [NO] * len(bad)
        assert dry_run(kube, proof, "GET", "nodes").get("code") == 401, "the proof is a login"

    def test_deleted_node_is_reported(self, kube, n1):
        kube.kubectl("delete", "node", "n2")
        findings = n1.ask({"node": "n1"}, {"node": "n2"})
        assert [finding["result"] for finding in findings] == [YES, NO]

    def test_event_is_written_also_after_a_restart(self, kube, n1):
        def wait_shown(text):
            wait_until(lambda: text in kube.kubectl("describe", "node", "n1"), 60, text, poll_s=1)
        n1.now(lost="recreate default/first")
        wait_shown("default/first")
        with bare.agent(kube, "n1") as restarted:
            restarted.now(lost="recreate default/second")
            wait_shown("default/second")

    def test_stolen_token_writes_no_other_event(self, kube):
        event, token = kube.get("event", "n1.weft"), bare.token(kube, "n1")
        for name, kind, about, reason in (("more", "Node", "n1", "PodAddressLost"),
                                          ("n2.weft", "Node", "n2", "PodAddressLost"),
                                          ("n1.weft", "Pod", "n1", "PodAddressLost"),
                                          ("n1.weft", "Node", "n1", "Rebooted")):
            answer = dry_run(kube, token, "PUT", f"namespaces/default/events/{name}",
                             {**event, "metadata": {"name": name}, "reason": reason,
                              "involvedObject": {"kind": kind, "name": about}})
            assert refusing_policy(answer) == "weft-event", (name, kind, about, reason)


def test_ledger_moves_from_a_file_to_the_api_server(kube):
    """A plain host with the ledger in its file becomes the Node n1."""
    host, agent = kube.control, kube.control.agent
    with bare.agent(kube, "n1"):  # weft-kube creates the Secret only beside an agent.
        kube.wait("create", "-n", "weft", "secret/weft")
    kube.kubectl("-n", "weft", "delete", "--ignore-not-found", "configmap/weft-ledger",
                 "lease/weft-leader")
    with bare.weft_kube(kube, "n1", host.root(bare.SOCKET)):
        keys.provide(host.root("/var/lib/weft"), creates=True)
        agent.start(host.write_secret(weft.secret(kube)), name="n1")
        agent.wait_ready()
        blocks = nodes.blocks_of("n1", host)
        agent.kill()

        agent.start("--kube=on", name="n1")
        agent.wait_log("the API server lists")
        agent.wait_ready()
        assert not weft.head(kube), "the ledger has moved by itself"
        host.weftctl("leader", "move", "store:kubernetes")
        moved = weft.head(kube)
        assert moved["term"] == "2"
        host.weftctl("set", "reclaim", "off")
        assert int(weft.head(kube)["version"]) > int(moved["version"])

        agent.kill()
        host.run("rm", "/var/lib/weft/leader.log")
        agent.start("--kube=on", name="n1")
        agent.wait_ready()
        wait_until(lambda: weft.head(kube)["term"] == "3" and nodes.blocks_of("n1", host) == blocks,
                   120, "the next term has the blocks of the file", poll_s=1)
