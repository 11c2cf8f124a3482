# SPDX-License-Identifier: Apache-2.0
"""60 agents are stopped, killed and restarted at random, and none ever names a path as
faulty. Then one node goes deaf, and a pair with traffic loses packets. All name both.
WEFT_SEED=N chooses other victims."""

import random
import signal
import time

import pytest

from wefttest import NotYet, random_seed, step, traffic, wait_until
from wefttest.many import Many
from wefttest.verdicts import (
    NOTICED_S,
    POLL_S,
    TUNNEL,
    assert_blamed_nobody,
    firewall,
    path_of,
    wait_first_fault,
    wait_no_fault,
    wait_path,
)

pytestmark = [pytest.mark.slow, pytest.mark.unsanitized, pytest.mark.story]

NODES = 60
AWAY_S = (0.3, 0.7, 1.5, 2.5, 3.5, 5, 8, 13, 25)  # around each timer of a round and a trial
AWAY_AT_ONCE = 6


@pytest.fixture(scope="module")
def cluster():
    with Many(NODES) as made:
        yield made


def send_away(agent, how):
    """Returns the function that brings it back."""
    if how == "SIGSTOP":
        agent.process.send_signal(signal.SIGSTOP)
        return lambda: agent.process.send_signal(signal.SIGCONT)
    (agent.kill if how == "kill -9" else agent.stop)()
    return lambda: (agent.start(), agent.wait_listening())


def shake(cluster, chance, seconds):
    until, away, n_faults = time.monotonic() + seconds, {}, 0

    def next_due():
        return next((node for node, (at, _) in away.items() if at <= time.monotonic()), None)
    while away or time.monotonic() < until:
        while len(away) < AWAY_AT_ONCE and time.monotonic() < until:
            node = chance.choice([node for node in cluster.nodes if node not in away])
            how = chance.choice(("SIGSTOP",) * 4 + ("kill -9", "SIGTERM"))
            away[node] = time.monotonic() + chance.choice(AWAY_S), send_away(node.agent, how)
            n_faults += 1
        away.pop(wait_until(next_due, 2 * max(AWAY_S), "an agent's turn", poll_s=0.1))[1]()
    step(f"{n_faults} agents were away in {seconds} s")


def wait_all_whole(node):
    def whole():
        answer = node.agent.status("peers")
        rest = answer and [f"{row['name']}: {row['path']}" for row in answer["peers"]
                           if row["path"] not in ("reachable", "not measured")]
        return NotYet(f"{rest}") if rest else answer
    wait_until(whole, NOTICED_S, f"all paths of {node.name} whole", poll_s=POLL_S)


@pytest.mark.time_limit(600)
def test_absent_agents_are_no_faulty_path(cluster):
    wait_all_whole(cluster.nodes[-1])
    shake(cluster, random.Random(random_seed()), 60)
    for node in cluster.nodes:
        wait_all_whole(node)
    assert_blamed_nobody(cluster.nodes)


def test_all_name_the_firewall_of_a_deaf_node(cluster):
    first, last = cluster.nodes[0], cluster.nodes[-1]
    firewall(last, inbound=f"{TUNNEL} drop")
    wait_first_fault(cluster.nodes, "udp-blocked", last.name)
    assert path_of(first, last)["path"] != "reachable"
    firewall(last)
    wait_no_fault(cluster.nodes)


def test_pair_with_traffic_is_measured(cluster):
    near = cluster.nodes[1]
    assert "sampled" in near.agent.status()["verdict"], "status hides that it samples"
    idle = [node for node in cluster.nodes[2:] if path_of(near, node)["path"] == "not measured"][:8]
    pod = near.pod("busy").attach()
    for node in idle:
        assert traffic.ping(pod, node.overlay_address(), 5) is None, f"no ping to {node.name}"
    for node in idle:
        wait_path(near, node, "reachable")
    firewall(idle[0], inbound=f"ip saddr {near.address} {TUNNEL} numgen inc mod 20 0 drop")
    wait_first_fault(cluster.nodes, "packet-loss", near.name, idle[0].name)
