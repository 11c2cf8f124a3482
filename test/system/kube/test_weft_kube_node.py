# SPDX-License-Identifier: Apache-2.0
"""The real weft-kube between a FAKE API server and a FAKE agent (weftkube.py): the agent's calls
and questions, this node's condition, --reset, and the program itself. Every case
runs with the release build and with the sanitized one."""

import calendar
import json
import subprocess
import time

import pytest

from wefttest.cni.cases import contains, equal, table
from wefttest.cni.fakeagent import FakeAgent
from wefttest.kube.fakeapi import (
    LISTED,
    LOOKED,
    NETWORK_UP,
    PATCHED,
    SECRET_READ,
    WAIT_S,
    FakeApi,
    hangs,
    node,
    refuses,
    says,
)
from wefttest.kube.weftkube import (
    CERTIFICATE,
    DONE,
    FAILED,
    READ_LEASE,
    READ_LEDGER,
    THREE,
    TOLD_THREE,
    YES,
    Kube,
    World,
    each_program,
    new_path,
    write,
)

pytestmark = [pytest.mark.sanitized, pytest.mark.cores(0.25)]

LEDGER = "GET /api/v1/namespaces/weft/configmaps/weft-ledger"
BINDING = "GET /apis/rbac.authorization.k8s.io/v1/clusterrolebindings/weft"
LEASE = "GET /apis/coordination.k8s.io/v1/namespaces/weft/leases/weft-leader"
THERE = says({"metadata": {"resourceVersion": "7"}})


# ---- calls and questions

@each_program
def test_a_call_waits_for_no_tick(program):
    with World(program, ready=True, plans={LEASE: [THERE] * 20}) as (api, agent, kube):
        equal({agent.call(READ_LEASE)["revision"] for _ in range(20)}, {"7"}, "revisions")
        equal(len(agent.messages) < 20, True, f"{len(agent.messages)} updates are few")


@each_program
def test_a_call_waits_for_no_other_request(program):
    plans = {LEDGER: [hangs, THERE], LEASE: [THERE], LOOKED: [hangs] * 400}
    with World(program, plans=plans) as (api, agent, kube):
        def all_hang(_):
            """Asks again, like an agent: on a loaded machine the first handshakes time out."""
            agent.now(questions=[{"id": i, "node": "n2"} for i in range(40)])
            return api.count(LOOKED) >= 32
        api.wait(all_hang, "for all places of questions to be taken")
        hanging = agent.begin_call(READ_LEDGER)
        api.wait(lambda a: a.count(LEDGER) == 1, "for the request")
        equal(agent.call(READ_LEASE)["result"], DONE, "the Lease")
        equal(agent.called, {}, "other answers")
        equal(agent.call(READ_LEDGER)["result"], DONE, "the call that replaces the first")
        equal(agent.called[hanging]["result"], FAILED, "the first")


@each_program
def test_a_restarted_agent_can_call(program):
    with World(program, plans={LEASE: [THERE]}) as (api, agent, kube):
        agent.wait(lambda a: a.waiter, "for weft-kube to wait")
        waiter, agent.waiter = agent.waiter, None
        waiter.close()
        equal(agent.call(READ_LEASE)["result"], DONE, "the call")


@each_program
def test_places_of_questions_are_used_again(program):
    with World(program) as (api, agent, kube):
        for _ in range(2):
            found = agent.ask(*[{"node": "n2"}] * 20)
            equal({finding["result"] for finding in found}, {YES}, "findings")


@each_program
def test_the_agent_gets_each_new_proof(program):
    with World(program) as (api, agent, kube):
        agent.wait(lambda a: a.told and a.told["token"] == "first-proof", "for the first")
        write(kube.proof, "x" * 4097)
        kube.wait_line("is too long for a token -> the agent cannot prove its node")
        write(kube.proof, "second-proof")
        agent.wait(lambda a: a.told["token"] == "second-proof", "for the second")


# ---- the node's condition

@each_program
def test_the_condition_is_set_when_the_agent_is_ready(program):
    with World(program) as (api, agent, kube):
        agent.wait_nodes(TOLD_THREE)
        equal(api.count(PATCHED), 0, "patches")
        agent.now(ready=True)
        api.wait(lambda a: NETWORK_UP["type"] in str(a.nodes["n1"]), "for the condition")
        request = api.last(PATCHED)
        equal(request.headers["content-type"], "application/strategic-merge-patch+json", "type")
        equal(request.path, "/api/v1/nodes/n1/status", "path")
        condition = json.loads(request.body)["status"]["conditions"][0]
        equal({**condition, **NETWORK_UP}, condition, "condition")
        utc = time.strptime(condition["lastTransitionTime"], "%Y-%m-%dT%H:%M:%SZ")
        equal(abs(calendar.timegm(utc) - time.time()) < 60, True, "its time is now")
        agent.wait(lambda a: len(a.messages) > 3, "for more messages")
        equal(api.count(PATCHED), 1, "patches")


@each_program
def test_the_condition_is_there_already(program):
    with World(program, nodes=[node("n1", conditions=[NETWORK_UP])], ready=True
               ) as (api, agent, kube):
        agent.wait(lambda a: len(a.messages) > 3 and a.list, "for more messages")
        equal(api.count(PATCHED), 0, "patches")


@each_program
def test_the_condition_is_set_again(program):
    """Somebody takes it away; the node is registered again under its name."""
    def wait_applied(patches):
        """A patch that is counted but not applied yet would undo the next change."""
        api.wait(lambda a: a.count(PATCHED) == patches and "WeftIsUp" in str(a.nodes["n1"]),
                 f"for patch {patches}")
    with World(program, ready=True) as (api, agent, kube):
        wait_applied(1)
        api.happens("MODIFIED", node("n1", address="192.0.2.1", conditions=[
            {**NETWORK_UP, "status": "True", "reason": "OtherIsDown"}]))
        wait_applied(2)
        api.happens("DELETED", node("n1"))
        api.happens("ADDED", node("n1", uid="new", address="192.0.2.1"))
        wait_applied(3)


@each_program
def test_the_condition_is_refused(program):
    with World(program, ready=True, plans={PATCHED: [refuses(403, message="never")]}
               ) as (api, agent, kube):
        agent.wait_trouble("forbids us to set this node's condition (403: never)")
        api.wait(lambda a: "WeftIsUp" in str(a.nodes["n1"]), "for the condition")
        agent.wait_no_trouble()


# ---- the program

@table([("no node", [], "--node: expected the node's name"),
        ("a node's name", ["--node", "N 1"], "--node: expected the node's name"),
        ("no server", ["--node", "n1"], "--api-server: expected https://HOST:PORT, or"),
        ("http", ["--node", "n1", "--api-server=http://a"], "--api-server: expected https://"),
        ("a flag", ["--nodes", "n1"], "there is no --nodes"),
        ("no value", ["--node"], "--node: expected NAME after it"),
        ("a level", ["--node", "n1", "--log-level", "loud"], "expected err, warn, info or debug"),
        ("no namespace", ["--node", "n1", "--api-server", "https://a", ], "--namespace: expected")])
@each_program
def test_wrong_options(program, options, words):
    done = subprocess.run([program, *options], env={}, text=True, stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE, timeout=WAIT_S)
    equal((done.returncode, done.stdout, done.stderr.count("\n")), (2, "", 1), "the end")
    contains(done.stderr, words, "stderr")


@each_program
def test_help_and_version(program):
    for flag, words in (("--help", "--token-file FILE"), ("--version", "weft-kube 0.2.0")):
        done = subprocess.run([program, flag], env={}, text=True, stdout=subprocess.PIPE,
                              stderr=subprocess.PIPE, timeout=WAIT_S)
        equal((done.returncode, done.stderr), (0, ""), "the end")
        contains(done.stdout, words, "stdout")
        equal(all(len(line) <= 100 for line in done.stdout.splitlines()), True, "100 columns")


@each_program
def test_it_ends_at_once(program):
    """Also while an agent takes questions and does not answer, and requests hang."""
    def silence(conn, agent):
        conn.request()
        conn.sock.recv(1)
    agent = FakeAgent(new_path("kube"), silence)
    with FakeApi(CERTIFICATE, THREE) as api:
        api.plans[LISTED] = [hangs]
        with Kube(program, api, agent) as kube:
            kube.wait_line("it accepts the request and does not answer")
            kube.process.terminate()
            # Less than the 15 s that the request may take.
            equal(kube.process.wait(10), 0, "the end")
    agent.stop()


# ---- --reset

def reset(program, api, *seen):
    """Ends by itself, whatever the agent does, with these lines behind the first."""
    with Kube(program, api, "/nowhere/kube.sock", "--reset") as kube:
        equal(kube.process.wait(WAIT_S), 0, "its end")
    lines = kube.log().splitlines()[1:]
    equal(len(lines), len(seen), f"lines: {lines}")
    for line, part in zip(lines, seen):
        contains(line, part, "a line")


def others(condition):
    return {**NETWORK_UP, "reason": condition}


@each_program
def test_reset_removes_the_condition(program):
    with FakeApi(CERTIFICATE, [node("n1", conditions=[NETWORK_UP])]) as api:
        reset(program, api, "node n1 had Weft's condition NetworkUnavailable=False -> removed")
        left = api.nodes["n1"]["status"]["conditions"]
        equal([c["type"] for c in left], ["Ready"], "what is left")
        reset(program, api, "has no condition that Weft set -> nothing to remove")
        equal((api.count(LISTED), api.count(SECRET_READ)), (0, 0), "other requests")


@each_program
def test_reset_leaves_what_others_set(program):
    with FakeApi(CERTIFICATE, [node("n1", conditions=[others("OtherIsUp")])]) as api:
        reset(program, api, "has no condition that Weft set -> nothing to remove")
        equal(api.count(PATCHED), 0, "patches")
    with FakeApi(CERTIFICATE, []) as api:
        reset(program, api, "is not known to the API server -> nothing to remove")


@each_program
def test_reset_and_another_network_at_once(program):
    with FakeApi(CERTIFICATE, [node("n1", conditions=[NETWORK_UP])]) as api:
        def overtaken(conn, request):
            api.happens("MODIFIED", node("n1", conditions=[others("OtherIsUp")]))
            api.do_patch(conn, request)
        api.plans[PATCHED] = [overtaken]
        reset(program, api, "has no condition that Weft set -> nothing to remove")
        contains(str(api.nodes["n1"]), "OtherIsUp", "the Node")


@each_program
def test_reset_without_rights(program):
    with FakeApi(CERTIFICATE, [node("n1", conditions=[NETWORK_UP])]) as api:
        api.plans[LOOKED] = [refuses(403, message="never")]
        reset(program, api, "forbids us to read this node (403: never)", "works again",
              "-> removed")


@each_program
def test_reset_waits_until_weft_is_gone(program):
    there = says('{"kind":"ClusterRoleBinding"}')
    with FakeApi(CERTIFICATE, [node("n1", conditions=[NETWORK_UP])]) as api:
        api.plans[BINDING] = [there, there]
        reset(program, api, "Binding weft still exists, and Weft with it -> nothing is removed",
              "-> removed")
        equal(api.count(BINDING), 3, "looks")


@each_program
def test_reset_is_interrupted(program):
    with FakeApi(CERTIFICATE) as api:
        api.plans[LOOKED] = [hangs]
        kube = Kube(program, api, "/nowhere/kube.sock", "--reset")
        api.wait(lambda a: a.count(LOOKED) == 1, "for a request")
        kube.process.terminate()
        equal(kube.process.wait(WAIT_S), 1, "its end")
        kube.reader.join(WAIT_S)
        kube.process.stderr.close()
