# SPDX-License-Identifier: Apache-2.0
"""A node is deaf, loses large packets, goes down and comes back, as status --all, events and
test show it. Agents suspect nobody in their first minute, so this takes two."""

import re
import time

import pytest

from wefttest import Cluster, NotYet, wait_until
from wefttest.shared.diag_query import texts, weftctl
from wefttest.verdicts import NOTICED_S, POLL_S, TUNNEL, firewall

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.cores(0.25),
              pytest.mark.time_limit(500)]


def until(node, argv, pattern):
    def shown():
        said = node.run("weftctl", *argv, check=False, timeout_s=120).stdout
        return re.search(pattern, said, re.S) or NotYet(said)
    wait_until(shown, 4 * NOTICED_S, f"weftctl {argv} shows {pattern}", poll_s=POLL_S)


def results_are_new(n1, n3):
    firewall(n3, inbound=f"{TUNNEL} drop")
    assert "n3 does not hear n1 and n2\n" in weftctl(n1, "test", code=3), "right after the fault"
    firewall(n3)
    assert weftctl(n1, "test").endswith("15 passed, 0 failed\n"), "right after the fix"


def one_is_deaf(n1, n2, n3):
    begun = time.strftime("%Y-%m-%dT%H:%M:%S+01:00", time.gmtime(time.time() + 3600))
    firewall(n3, inbound=f"{TUNNEL} drop")
    until(n1, ("test", "n3"), "n3 does not hear n1\n")
    until(n3, ("test", "n2"), "n3 does not hear n2\n")
    assert weftctl(n1, "test", "n2", "-o", "json")["passed"] == 6, "a pair without n3"
    until(n1, ("status", "--all"),
          r"^the firewall of n3 drops.*ADDRESS\nn3 +broken +2 unreachable")
    weftctl(n1, "status", "--all", code=3)
    said = weftctl(n2, "test", code=3)
    assert "n3 does not hear n1 and n2\n" in said and said.endswith("6 passed, 9 failed\n"), said
    weftctl(n2, "events", "--all", "--since", "5m")
    found = texts(n2, "--all", "--since", begun)
    assert any(node == "n3" and "hears no other node" in text for node, text in found), found
    assert not any(text.startswith("weftd ") for _, text in found), f"--since: {found}"


def large_packets_are_lost(n1, n3):
    firewall(n3, inbound=f"{TUNNEL} meta length > 1400 drop")
    until(n1, ("test", "n3"), "n1 loses its large packets to n3|n3 says: .*1350")
    weftctl(n3, "test", "n1", code=3)
    firewall(n3)
    weftctl(n1, "test", "n3")
    of_path = [text for _, text in texts(n1) if text.startswith("path to n3")]
    assert re.search("unreachable.*1350 bytes.*works again[^\n]*$", "\n".join(of_path), re.S), (
        of_path)


def one_is_down(cluster, n1, n2):
    n2.agent.kill()
    until(n1, ("events",), "n2 is down, says n")
    assert re.search(r"\nn2 +down ", weftctl(n1, "status", "--all", code=3)), "the row of n2"
    assert "n2 did not answer" in weftctl(n1, "events", "--all", "--since", "0"), "no note"
    assert "n2 has been down for" in weftctl(n1, "test", code=3), "test"
    assert "n2 has been down" in weftctl(n1, "test", "n2", code=3), "test n2"
    cluster.start_agent(n2)
    until(n1, ("events",), "n2 is back")
    assert weftctl(n1, "test").endswith("15 passed, 0 failed\n"), "after the restart"


def test_query_faults():
    with Cluster(3) as cluster:
        n1, n2, n3 = cluster.nodes
        weftctl(n1, "test")
        results_are_new(n1, n3)
        one_is_deaf(n1, n2, n3)
        large_packets_are_lost(n1, n3)
        one_is_down(cluster, n1, n2)
