# SPDX-License-Identifier: Apache-2.0
"""60 healthy agents say no false word for half an hour, in their verdicts or their logs, while pods
come, talk and go. `test_quiet.py NODES MINUTES` runs another size."""

import collections
import os
import random
import re
import statistics
import time

import pytest

from wefttest import NotYet, random_seed, step, wait_until
from wefttest.drill_lab import PORT, downloads, sockets_in, start_server
from wefttest.many import Many

pytestmark = [pytest.mark.root, pytest.mark.soak, pytest.mark.release, pytest.mark.cores(0.25),
              pytest.mark.time_limit(2400)]

ROUND_S = 2  # each round asks all agents, and replaces one pod


def verdict_of(node):
    """From /metrics, because 30 starts of weftctl a second would cost more than the agents."""
    with sockets_in(node, 1)[0] as sock:
        sock.settimeout(60)
        sock.connect(("127.0.0.1", 6786))
        sock.sendall(b"GET /metrics HTTP/1.0\r\nHost: 127.0.0.1:6786\r\n\r\n")
        return re.search(r'^weft_verdict{code="(.*)"}', sock.makefile().read(), re.M)[1]


def replace_pod(node, server):
    if "client" in node.pods:
        node.pods["client"].remove()
    client = node.pod("client").attach()
    wait_until(lambda: downloads(*sockets_in(client, 1), server.address), 10,
               f"a new pod on {node.name} reaches {server.name}:{PORT}")


def run_steps(nodes=60, minutes=30):
    chance, said, loads = random.Random(random_seed()), collections.Counter(), []

    def run_round():
        for node in cluster.nodes:
            said[code := verdict_of(node)] += 1
            if code not in ("well", "measuring") and said[code] < 20:
                step(f"{node.name} says {code}: {node.agent.status()['verdict']}")
        replace_pod(chance.choice(cluster.nodes), chance.choice(servers))
        loads.append(os.getloadavg()[0])
        return time.monotonic() > until or NotYet("the time is not over")

    with Many(nodes) as cluster:
        servers = cluster.attach_pods(1)
        for pod in servers:
            start_server(pod)
        until = time.monotonic() + 60 * minutes
        wait_until(run_round, 120 * minutes, "the end",
                   [node.agent.process for node in cluster.nodes], ROUND_S)
        step(f"verdicts: {dict(said)}; {len(loads)} new pods; load {statistics.mean(loads):.1f}, "
             f"at most {max(loads):.1f}, on {os.cpu_count()} CPUs")
        logged = [f"{node.name}: {line}" for node in cluster.nodes for line in
                  re.findall(r"^\S+ (?:warn|err).*", node.agent.log_text(), re.M)]
        assert not logged, "\n".join([f"{len(logged)} warnings are logged:", *logged[:40]])
        assert set(said) - {"measuring"} == {"well"}, "the verdicts"


def test_quiet():
    run_steps(*map(int, []))
