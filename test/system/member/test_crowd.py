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

from wefttest import Agent, Cluster, NotYet, Skip, place, step, traffic, wait_until
from wefttest.layout import SECRET, SOCKET

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.release, pytest.mark.cores(0.25)]

AGREE_S = 120
OFF = "--data-plane=off"


def address_of(number):
    return f"198.18.{number // 250}.{number % 250 + 1}"


class Gossiper(Agent):
    def __init__(self, rig, number):
        super().__init__(rig.nodes[0], os.path.join(rig.logs, f"g{number}.log"))
        self.name, self.address = f"g{number}", address_of(number)
        self.socket = f"/run/{self.name}/{os.path.basename(SOCKET)}"
        self.creates = number == 0
        self.start(OFF, "--name", self.name, "--node-ip", self.address, "--port", 7000,
                   "--peer", ",".join(map(address_of, range(3))), "--secret-file", SECRET,
                   "--state", f"/var/lib/{self.name}", "--run", f"/run/{self.name}",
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


def check_query(agents):
    """Real relays bring all answers to one agent. A starved one may miss a query."""
    def all_answer():
        begun = time.monotonic()
        rows = agents[-1].status("status", "--all")["nodes"] or []
        silent = [row["name"] for row in rows if not row["answered"]]
        if silent or len(rows) != len(agents):
            return NotYet(f"{len(rows)} rows; no answer from {silent[:10]}")
        return time.monotonic() - begun
    seconds = wait_until(all_answer, AGREE_S, "all agents answer a query", poll_s=1)
    step(f"{len(agents)} agents answer a query in {seconds:.1f} s")


def cpu_s(agent):
    with open(f"/proc/{agent.pid}/schedstat", encoding="ascii") as f:
        return int(f.read().split()[0]) / 1e9


def check_crowd(rig, size):
    node = rig.nodes[0]
    node.ip("\n".join(f"addr add {address_of(i)}/32 dev eth0" for i in range(size)))
    before, begun = node.state(), time.monotonic()
    agents = [Gossiper(rig, number) for number in range(size)]
    wait_agreed(agents)
    step(f"{size} agents agree {time.monotonic() - begun:.1f} s after the first start, at a load "
         f"of {os.getloadavg()[0]:.0f}; the largest has {max(a.rss_kib() for a in agents)} KiB")
    step(f"they have used {sum(map(cpu_s, agents)):.1f} s of CPU")
    status = agents[-1].status()
    assert status["blocks_total"] - status["blocks_free"] == size, "owned blocks"
    check_query(agents)
    for line in node.run("ss", "-Htn", "state", "established", "dport", "7000").splitlines():
        source, target = (end.split(":")[0] for end in line.split()[2:4])
        assert source != target or source in map(address_of, range(3)), (
            f"an agent dials from the address of its peer: {line}")
    assert len(os.listdir(f"/proc/{agents[0].pid}/task")) < 8, "too many threads for 1,000 agents"
    place.fail_on_difference(before, node.state(), "the kernel under agents without a data plane")
    for agent in agents:
        agent.process.kill()
    for agent in agents:
        agent.process.wait()


def run_steps(size=100):
    with Cluster(1, start=False) as rig:
        node = rig.nodes[0]
        node.start_agent([], init=True, extra=[OFF])
        wait_until(lambda: node.agent.count("state") == "gossiping", 30, "state 'gossiping'")
        assert OFF in node.agent.status()["detail"], "status does not name the flag"
        pod = node.pod("a")
        code, error = pod.cni("ADD")
        assert code and OFF in error["msg"], f"ADD is answered with {json.dumps(error)}"
        assert (node.weft_links(), node.weft_table()) == ([], []), "links and table"
        node.agent.stop()

        node.start_agent([])
        node.agent.wait_ready()
        pod.attach()
        node.agent.stop()
        node.start_agent([], extra=[OFF])
        wait_until(lambda: not node.agent.alive, 30, "an agent with pods refuses the flag")
        assert f"{OFF} on a node with pods" in node.agent.log_text(), node.agent.log_text()

        check_crowd(rig, size)
        assert traffic.ping(node, pod.address, 1) is None, "ping of the other agent's pod"


def test_crowd():
    run_steps()


AGENTS = 1000
SIGNATURES_S = 50  # of all processors


def verifying_s():
    """The processor time for one signature."""
    sodium = ctypes.CDLL(ctypes.util.find_library("sodium"))
    public, secret, signature = (ctypes.create_string_buffer(n) for n in (32, 64, 64))
    text, length = b"x", ctypes.c_ulonglong(1)
    sodium.sodium_init()
    sodium.crypto_sign_keypair(public, secret)
    sodium.crypto_sign_detached(signature, None, text, length, secret)
    begun = time.process_time()
    for _ in range(2000):
        assert sodium.crypto_sign_verify_detached(signature, text, length, public) == 0, (
            "libsodium's verdict")
    return (time.process_time() - begun) / 2000


def test_most():
    one_s = verifying_s()
    fit = math.isqrt(int(SIGNATURES_S * len(os.sched_getaffinity(0)) / one_s))
    if fit < AGENTS and os.environ.get("WEFT_PACED"):
        raise Skip(f"{AGENTS} agents need more processors; `test/run --only crowd-thousand` "
                         f"tries {fit}")
    run_steps(min(fit, AGENTS))
    if fit < AGENTS:
        raise Skip(f"{fit} agents agree; {AGENTS} need more processors: a signature takes "
                         f"{one_s * 1e6:.0f} us here")


@pytest.mark.slow
@pytest.mark.release
@pytest.mark.exclusive
@pytest.mark.time_limit(600)
def test_crowd_thousand():
    test_most()
