# SPDX-License-Identifier: Apache-2.0
"""What the start or end of a pod costs the other seven nodes: nothing without policies, and at most
1 KB on the wire with them. Names are off, as in Kubernetes, because they need that news too."""

import statistics
import time

import pytest

from wefttest import Cluster, step, traffic
from wefttest.pod import cni_config
from wefttest.policies import load_policies, pods, policy, rule, wait_enforcement

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.cores(0.25)]

ROUNDS, PODS, EVENT_S, ETHERNET = 6, 20, 0.15, 14
COUNT = """table ip count { counter gossip {}
    chain in { type filter hook input priority -500;
        ip saddr != 10.32.0.0/12 meta l4proto tcp counter name gossip; }
    chain out { type filter hook output priority -500;
        ip saddr != 10.32.0.0/12 meta l4proto tcp counter name gossip; }
}"""


@pytest.fixture(scope="module")
def cluster():
    """The pods come and go on the last node."""
    with Cluster(8, ["--names=off"]) as made:
        made.nodes[0].add_pod("db", app="db")
        made.nodes[-1].add_pod("web", app="web")
        made.wait_connected()
        for node in made.nodes[:-1]:
            node.nft(COUNT)
        yield made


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


def measure(cluster, stem):
    """Returns the bytes beyond those of an idle node, and the messages other than PINGs and
    digests. New connections and the digests of each minute disturb some rounds."""
    *others, owner = cluster.nodes
    jobs = owner.many_pods(stem, PODS)

    def event(i):
        assert jobs[i % PODS].cni("ADD" if i < PODS else "DEL", cni_config(app="job"))[0] == 0

    def news():
        return sum(node.agent.count("counters", "news_sent") for node in others)
    rounds = []
    for _ in range(ROUNDS):
        idle, before = cost_of(others, lambda i: None), news()
        rounds.append((idle, cost_of(others, event), news() - before))
    idle, busy, _ = map(statistics.median_low, zip(*rounds))
    step(f"{busy[0] - idle[0]:.0f} bytes and {busy[1] - idle[1]:.2f} ms an event, "
         f"beside {idle[0]:.0f} idle bytes")
    return busy[0] - idle[0], min(sent for *_, sent in rounds)


def test_without_policies_nobody_passes_on_news_of_a_pod(cluster):
    _, messages = measure(cluster, "without")
    assert messages == 0


def test_who_asks_the_owner(cluster, screen):
    asker, owner = cluster.nodes[1], cluster.nodes[-1]
    address = owner.pods["web"].address
    assert asker.weftctl_json("who", address)["pod_name"] == "rig/web"
    owner.agent.kill()
    screen(asker.weftctl("who", address).splitlines()[-1])


def test_first_policy_waits_for_a_silent_node(cluster):
    """That node has the allowed client, which must lose nothing. The policy is applied on n2,
    which has no pod and so need not wait."""
    node, second, *_, owner = cluster.nodes
    node.weftctl("promote", second.name)
    with traffic.Stream(owner.pods["web"], node.pods["db"]) as stream:
        load_policies([second], [policy("db", {"app": "db"}, [rule([pods(app="web")])])])
        node.agent.wait_status(lambda status: f"pods of {owner.name}" in str(status),
                               "it names the node that it waits for")
        stream.wait_more(200)
        owner.agent.start()
        wait_enforcement(node)
        stream.wait_more(200)
        assert stream.end()["lost"] == 0


def test_with_policies_a_pod_costs_at_most_a_kilobyte(cluster):
    size, _ = measure(cluster, "with")
    assert size <= 1000
