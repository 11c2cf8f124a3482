# SPDX-License-Identifier: Apache-2.0
"""What the start or end of a pod costs the other seven nodes: nothing without policies, and at most
1 KB on the wire with them. The first policy loses no allowed packet."""

import statistics
import time

import pytest

from wefttest import Cluster, step, traffic, wait_until
from wefttest.pod import cni_config
from wefttest.policies import load_policies, pods, policy, rule

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.cores(0.25),
              pytest.mark.time_limit(400)]

ROUNDS, PODS, EVENT_S, ETHERNET = 6, 20, 0.15, 14
COUNT = """table ip count { counter gossip {}
    chain in { type filter hook input priority -500;
        ip saddr != 10.32.0.0/12 meta l4proto tcp counter name gossip; }
    chain out { type filter hook output priority -500;
        ip saddr != 10.32.0.0/12 meta l4proto tcp counter name gossip; }
}"""


def spent(node):
    counter = node.json("nft", "-j", "list", "counter", "ip", "count",
                        "gossip")["nftables"][1]["counter"]
    with open(f"/proc/{node.agent.pid}/schedstat", encoding="ascii") as f:
        return counter["bytes"] + ETHERNET * counter["packets"], int(f.read().split()[0]) / 1e6


def cost_of(nodes, event):
    """Bytes and milliseconds of CPU, for one node and event."""
    before, begun = [spent(node) for node in nodes], time.monotonic()
    for i in range(2 * PODS):
        event(i)
        time.sleep(max(0, begun + (i + 1) * EVENT_S - time.monotonic()))  # weft-tidy: the rate
    after = [spent(node) for node in nodes]
    return [sum(b[k] - a[k] for a, b in zip(before, after)) / len(nodes) / (2 * PODS)
            for k in (0, 1)]


def measure(owner, others, what):
    """Returns the bytes beyond those of an idle node, and the messages other than PINGs and
    digests. New connections and the digests of each minute disturb some rounds."""
    jobs = [owner.pod(f"{what}-{i}") for i in range(PODS)]

    def event(i):
        assert jobs[i % PODS].cni("ADD" if i < PODS else "DEL", cni_config(app="job"))[0] == 0, (
            "the plugin's status")

    def news():
        return sum(node.agent.count("counters", "news_sent") for node in others)
    rounds = []
    for _ in range(ROUNDS):
        idle, before = cost_of(others, lambda i: None), news()
        rounds.append((idle, cost_of(others, event), news() - before))
    idle, busy, _ = map(statistics.median_low, zip(*rounds))
    step(f"{what} policies: {busy[0] - idle[0]:.0f} bytes and {busy[1] - idle[1]:.2f} ms an event, "
         f"beside {idle[0]:.0f} idle bytes")
    return busy[0] - idle[0], min(sent for *_, sent in rounds)


def test_bystander():
    with Cluster(8) as cluster:
        *others, owner = cluster.nodes
        db, web = others[0].add_pod("db", app="db"), owner.add_pod("web", app="web")
        cluster.wait_connected()
        for node in others:
            node.nft(COUNT)
        assert "web" in others[1].agent.status("who", web.address)["pod_name"], "who has no name"
        assert not measure(owner, others, "without")[1], "bystanders pass on news of a pod"
        owner.agent.kill()
        assert "the owner does not answer" in others[1].run("weftctl", "who", web.address), (
            "who hides that the owner is silent")
        with traffic.Stream(web, db) as stream:
            load_policies(others[1:2], [policy("db", {"app": "db"}, [rule([pods(app="web")])])])
            wait_until(lambda: f"the pods of {owner.name}" in str(db.node.agent.status()), 10,
                       "the status to name the node that is waited for")
            stream.wait_more(200)
            owner.agent.start()
            db.node.agent.wait_log("enforced for running pods")
            stream.wait_more(200)
            assert stream.end()["lost"] == 0, "packets lost at the first policy"
        assert measure(owner, others, "with")[0] <= 1000, "a pod costs more than 1 KB"
