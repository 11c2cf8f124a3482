# SPDX-License-Identifier: Apache-2.0
"""The agent's calls and questions, which weft-kube turns into requests, and the program itself."""

import subprocess

import pytest

from wefttest.cni.fakeagent import says_nothing
from wefttest.kube.fakeapi import LISTED, LOOKED, WAIT_S, hangs, says
from wefttest.kube.weftkube import (
    CLUSTER,
    DONE,
    FAILED,
    READ_LEASE,
    READ_LEDGER,
    YES,
    program,
    write,
)

# Forty TLS handshakes must be over before a call times out, after 4.5 s.
pytestmark = [pytest.mark.sanitized, pytest.mark.cores(0.5)]

LEDGER = "GET /api/v1/namespaces/weft/configmaps/weft-ledger"
LEASE = "GET /apis/coordination.k8s.io/v1/namespaces/weft/leases/weft-leader"
THERE = says({"metadata": {"resourceVersion": "7"}})


def test_call_waits_for_no_tick(api, agent, start):
    api.plans[LEASE] = [THERE] * 20
    agent.now(ready=True)
    start()
    assert {agent.call(READ_LEASE)["revision"] for _ in range(20)} == {"7"}
    assert len(agent.messages) < 20


def test_call_waits_for_no_other_request(api, agent, start):
    def all_hang(_):
        """Asks again, like an agent: on a loaded machine the first handshakes time out."""
        agent.now(questions=[{"id": i, "node": "n2"} for i in range(40)])
        return api.count(LOOKED) >= 32

    api.plans.update({LEDGER: [hangs, THERE], LEASE: [THERE], LOOKED: [hangs] * 400})
    agent.now(cluster=CLUSTER)  # Otherwise weft-kube also reads the ledger, for its range.
    start()
    api.wait(all_hang, "all places of questions to be taken")
    hanging = agent.begin_call(READ_LEDGER)
    api.wait(lambda a: a.count(LEDGER) == 1, "the request")
    assert agent.call(READ_LEASE)["result"] == DONE
    assert agent.called == {}
    assert agent.call(READ_LEDGER)["result"] == DONE, "this call replaces the first"
    assert agent.called[hanging]["result"] == FAILED


def test_restarted_agent_can_call(api, agent, kube):
    api.plans[LEASE] = [THERE]
    agent.wait(lambda a: a.waiter, "weft-kube to wait")
    waiter, agent.waiter = agent.waiter, None
    waiter.close()
    assert agent.call(READ_LEASE)["result"] == DONE


def test_places_of_questions_are_used_again(agent, kube):
    for _ in range(2):
        assert {finding["result"] for finding in agent.ask(*[{"node": "n2"}] * 20)} == {YES}


def test_agent_gets_each_new_proof(agent, kube, sentence):
    agent.wait(lambda a: a.told and a.told["jwt"] == "first-proof", "the first proof")
    write(kube.proof, "x" * 4097)
    sentence(kube.wait_message(kube.proof))
    write(kube.proof, "second-proof")
    agent.wait(lambda a: a.told["jwt"] == "second-proof", "the second proof")


def run(*options):
    return subprocess.run([program(), *options], env={}, text=True, capture_output=True,
                          timeout=WAIT_S)


@pytest.mark.parametrize("line", [
    "", "--node N_1", "--node n1", "--node n1 --api-server=http://a", "--nodes n1", "--node",
    "--node n1 --log-level loud", "--node n1 --api-server https://a"])
def test_wrong_options(screen, line):
    done = run(*line.split())
    assert (done.returncode, done.stdout, done.stderr.count("\n")) == (2, "", 1)
    screen(done.stderr)


@pytest.mark.parametrize("flag, words", [("--help", "--token-file FILE"),
                                         ("--version", "weft-kube 0.2.0")])
def test_help_and_version(flag, words):
    done = run(flag)
    assert (done.returncode, done.stderr) == (0, "")
    assert words in done.stdout
    assert max(map(len, done.stdout.splitlines())) <= 100


def test_it_ends_although_agent_and_server_hang(api, fake_agent, start, socket_path, sentence):
    fake_agent(says_nothing)
    api.plans[LISTED] = [hangs]
    kube = start()
    sentence(kube.wait_message(socket_path))
    kube.process.terminate()
    assert kube.process.wait(10) == 0  # the request may take 15 s
