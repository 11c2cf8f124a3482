# SPDX-License-Identifier: Apache-2.0
"""status --all, events and test right after an install, and with an agent that hangs."""

import signal
import time

import pytest

from wefttest import Cluster
from wefttest.shared.diag_query import texts, weftctl

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]


def all_is_well(n1, n2, n3):
    said = weftctl(n1, "test")
    assert said.endswith("15 passed, 0 failed\n"), "3 nodes, and 6 paths in 2 sizes"
    assert "waiting 12 s" in said and "weftctl test --pods" in said, "the notes"
    n3.pod("n3-a").attach()
    weftctl(n2, "status", "--all")
    rows = weftctl(n2, "status", "--all", "-o", "json")["nodes"]
    assert ([(row["name"], row["state"], row["pods"], len(row["paths"])) for row in rows] ==
            [("n1", "ready", 0, 2), ("n2", "ready", 0, 2), ("n3", "ready", 1, 2)]), "rows"
    assert weftctl(n1, "test", "n3", "-o", "json")["passed"] == 6, "2 nodes, and 2 paths in 2 sizes"
    assert "is called 'n9'" in weftctl(n1, "test", "n9", code=1), "an unknown node"
    assert "is this node" in weftctl(n1, "test", "n1", code=1), "the node itself"
    assert ("n1", "n3 has joined or rebooted -> a member") in texts(n1), "the join is no event"


def one_is_silent(n1, n2):
    n2.agent.process.send_signal(signal.SIGSTOP)
    try:
        said = weftctl(n1, "status", "--all")
        assert said.startswith("n2 did not answer\n"), "silence is neither well nor broken"
        done = n1.run("weftctl", "test", check=False, timeout_s=120)
        if "n2 has been down" not in done.stdout:  # as it may be by now, on a slow machine
            assert ((done.returncode, done.stdout.splitlines()[-1]) ==
                    (1, "6 passed, 0 failed, 1 node not tested")), done.stdout
    finally:
        n2.agent.process.send_signal(signal.SIGCONT)


def test_query():
    with Cluster(3) as cluster:
        n1, n2, n3 = cluster.nodes
        all_is_well(n1, n2, n3)
        for text in "25:00", "2026-01-31T03:00:00X", "2999-01-01T00:00:00Z":
            assert "expected a time" in weftctl(n1, "events", "--since", text, code=2), text
        assert texts(n1, "--since", time.strftime("%H:%M", time.localtime(time.time() + 600))), (
            "a time of day that is still to come means yesterday")
        one_is_silent(n1, n2)
