# SPDX-License-Identifier: Apache-2.0
"""60 healthy agents say no false word for half an hour, in their verdicts or their logs, while pods
come, download and go."""

import collections
import contextlib
import os
import random
import re
import statistics
import time

import pytest

from wefttest import random_seed, step, wait_until, web
from wefttest.downloads import downloads, serving, sockets_in
from wefttest.many import Many

pytestmark = [pytest.mark.search("soak"), pytest.mark.unsanitized, pytest.mark.cores(0.25),
              pytest.mark.time_limit(2400)]

NODES, MINUTES = 60, 30
ROUND_S = 2  # each round asks all agents, and replaces one pod


@pytest.fixture
def cluster():
    with Many(NODES) as made, contextlib.ExitStack() as servers:
        for node in made.nodes:
            servers.enter_context(serving(node.add_pod("server")))
        yield made


def verdict_of(node):
    """From /metrics, because 30 starts of weftctl a second would cost more than the agents."""
    text = web.get(node, "/metrics").body.decode()
    return re.search(r'^weft_verdict{code="(.*)"}', text, re.M)[1]


def replace_pod(node, other):
    if "client" in node.pods:
        node.pods["client"].remove()
    client = node.add_pod("client")
    wait_until(lambda: downloads(*sockets_in(client, 1), other.pods["server"].address), 30,
               f"a new pod on {node.name} reaches {other.name}")


def test_healthy_agents_raise_no_alarm(cluster):
    chance, codes, loads = random.Random(random_seed()), collections.Counter(), []
    end = time.monotonic() + 60 * MINUTES

    def run_round():
        for node in cluster.nodes:
            codes[code := verdict_of(node)] += 1
            if code not in ("well", "measuring") and codes[code] < 20:
                step(f"{node.name} says {code}: {node.agent.status()['verdict']}")
        replace_pod(chance.choice(cluster.nodes), chance.choice(cluster.nodes))
        loads.append(os.getloadavg()[0])
        return time.monotonic() > end

    wait_until(run_round, 120 * MINUTES, "the end", [node.agent.process for node in cluster.nodes],
               ROUND_S)
    step(f"verdicts: {dict(codes)}; {len(loads)} new pods; load {statistics.mean(loads):.1f}, "
         f"at most {max(loads):.1f}, on {os.cpu_count()} CPUs")
    assert [(node.name, message) for node in cluster.nodes
            for message in node.agent.messages("warn", "err", "bug")] == []
    assert set(codes) - {"measuring"} == {"well"}
