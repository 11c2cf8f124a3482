# SPDX-License-Identifier: Apache-2.0
"""Many agents with --data-plane=off, a secret and the same three --peer agree on members and
ledger. Such an agent refuses ADD and leaves the kernel alone, even beside another agent's pods.

All run in one network namespace, each at a local address of its own: a namespace for each would
overflow the ARP table, which the whole host shares."""

import concurrent.futures
import ctypes
import ctypes.util
import json
import math
import os
import time

import pytest

from wefttest import Agent, Cluster, NotYet, step, traffic, wait_until
from wefttest.layout import SECRET, SOCKET

pytestmark = [pytest.mark.slow, pytest.mark.unsanitized, pytest.mark.story, pytest.mark.cores(1)]

AGREE_S = 120
SIGNATURES_S = 50  # how long the signatures of one wave of agents may occupy all processors
OFF = "--data-plane=off"
SEEDS = ["198.18.0.1", "198.18.0.2", "198.18.0.3"]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(1, start=False) as made:
        yield made


def address_of(number):
    return f"198.18.{number // 250}.{number % 250 + 1}"


class Gossiper(Agent):
    def __init__(self, cluster, name, number):
        super().__init__(cluster.nodes[0], os.path.join(cluster.logs, f"{name}.log"))
        self.name = name
        self.socket = f"/run/{name}/{os.path.basename(SOCKET)}"
        self.creates = number == 0
        self.wants = ()  # It writes its table of names, but has no pod that would ask for one.
        self.start(OFF, "--name", name, "--node-ip", address_of(number), "--port", 7000,
                   "--peer", ",".join(SEEDS), "--secret-file", SECRET,
                   "--state", f"/var/lib/{name}", "--run", f"/run/{name}",
                   "--metrics-address=off", "--blocks=1")

    def status(self, verb="status", *options):
        return super().status(verb, *options, "--socket", self.socket)


def ask_all(agents):
    """Each shell asks many: entering the node costs more than a question. {}: no answer."""
    script = 'for s; do weftctl status -o json --socket $s; printf "\\0"; done'
    parts = [[agent.socket for agent in agents[i:i + 50]] for i in range(0, len(agents), 50)]
    with concurrent.futures.ThreadPoolExecutor(4) as shells:
        answers = "".join(shells.map(
            lambda part: agents[0].node.run("sh", "-c", script, "sh", *part), parts))
    return [{} if "error" in answer else answer
            for answer in map(json.loads, answers.split("\0")[:-1])]


def wait_agreed(agents):
    """An agent that shows the leader's version is asked again only if that version changes."""
    shown = {}

    def agreed():
        leader = agents[0].status() or {}
        version = leader.get("ledger_version")
        behind = [agent for agent in agents if shown.get(agent, -1) != version]
        for agent in behind:
            assert agent.alive, f"{agent.name} ended:\n{agent.log_text()[-1000:]}"
        if leader.get("members") != len(agents):
            return NotYet(f"the leader has {leader.get('members')} members")
        result = True
        for agent, status in zip(behind, ask_all(behind), strict=True):
            have = [status.get(key) for key in ("state", "members", "ledger_version")]
            if have == ["gossiping", len(agents), version]:
                shown[agent] = version
            else:
                result = NotYet(f"{agent.name} has {have}, the leader version {version}:\n"
                                f"{agent.log_text()[-1000:]}")
        return result
    wait_until(agreed, AGREE_S, f"{len(agents)} agents agree", poll_s=len(agents) / 1000)


def wait_all_answer_a_query(agents):
    """Real relays bring all answers to one agent. A starved one may miss a query."""
    def all_answer():
        rows = agents[-1].status("status", "--all")["nodes"] or []
        silent = [row["name"] for row in rows if not row["answered"]]
        return (len(rows) == len(agents) and not silent
                or NotYet(f"{len(rows)} rows; no answer from {silent[:10]}"))
    wait_until(all_answer, AGREE_S, "all agents answer a query", poll_s=1)


def size_after_next_wave(running):
    """Each agent verifies a signature of every other one. A small machine cannot do that for a
    thousand agents at once, so they join in waves that are as large as its processors allow."""
    sodium = ctypes.CDLL(ctypes.util.find_library("sodium"))
    public, secret, signature = (ctypes.create_string_buffer(n) for n in (32, 64, 64))
    text, length = b"x", ctypes.c_ulonglong(1)
    sodium.sodium_init()
    sodium.crypto_sign_keypair(public, secret)
    sodium.crypto_sign_detached(signature, None, text, length, secret)
    begun = time.process_time()
    for _ in range(2000):
        assert sodium.crypto_sign_verify_detached(signature, text, length, public) == 0
    one_s = (time.process_time() - begun) / 2000
    return math.isqrt(running ** 2 + int(SIGNATURES_S * len(os.sched_getaffinity(0)) / one_s))


def test_agent_without_a_data_plane_refuses_pods(cluster):
    node, = cluster.nodes
    node.start_agent([], init=True, extra=[OFF])
    status = node.agent.wait_status(lambda status: status["state"] == "gossiping", "gossiping")
    assert OFF in status["detail"]
    code, error = node.pod("a").cni("ADD")
    assert code and OFF in error["msg"]
    assert (node.weft_links(), node.weft_table()) == ([], [])
    node.agent.stop()


def test_node_with_pods_refuses_the_flag(cluster):
    node, = cluster.nodes
    node.start_agent([])
    node.agent.wait_ready()
    node.pods["a"].attach()
    node.agent.stop()
    node.start_agent([], extra=[OFF])
    assert node.agent.process.wait(30) != 0
    assert OFF in str(node.agent.messages("err"))


@pytest.mark.parametrize("size", [
    100, pytest.param(1000, marks=[pytest.mark.search("bench"), pytest.mark.exclusive,
                                   pytest.mark.time_limit(900)])])
def test_crowd_agrees_and_leaves_the_kernel_alone(cluster, size):
    node, = cluster.nodes
    node.ip("\n".join(f"addr replace {address_of(i)}/32 dev eth0" for i in range(size)))
    node.run("mount", "-o", "remount,size=128m", "/run")  # for the files of all these agents
    before = node.state()
    agents = []
    while len(agents) < size:
        wave = range(len(agents), min(size, size_after_next_wave(len(agents))))
        agents += [Gossiper(cluster, f"g{number}-of-{size}", number) for number in wave]
        wait_agreed(agents)
    step(f"{size} agents agree; the largest has {max(a.rss_kib() for a in agents)} KiB")
    status = agents[-1].status()
    assert status["blocks_total"] - status["blocks_free"] == size
    wait_all_answer_a_query(agents)

    for line in node.run("ss", "-Htn", "state", "established", "dport", "7000").splitlines():
        source, target = (end.split(":")[0] for end in line.split()[2:4])
        assert source != target or source in SEEDS, "an agent dials from the address of its peer"
    assert len(os.listdir(f"/proc/{agents[0].pid}/task")) < 8, "too many threads for 1,000 agents"
    assert node.state() == before
    for agent in agents:
        agent.process.kill()
    for agent in agents:
        agent.process.wait()
    assert traffic.ping(node, node.pods["a"].address) is None
