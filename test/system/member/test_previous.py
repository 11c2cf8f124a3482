# SPDX-License-Identifier: Apache-2.0
"""Versions N and N-1 work together (protocol.md 2.9). Each keeps a ledger that the other follows,
and hands it over. Then the old agents are upgraded under a stream, and read their files."""

import json
import os
import re
import shutil

import pytest

from wefttest import Cluster, NotYet, addresses, dual, step, traffic, wait_until
from wefttest.previous import OLD, build_previous
from wefttest.verdicts import TUNNEL, firewall, path_of, wait_verdict

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.release, pytest.mark.cores(0.25),
              pytest.mark.time_limit(900)]

IPV6 = ("--families", "v4,v6", "--v6-prefix", "fd12:3456:789a::/48")


class Mixed(Cluster):
    def __init__(self, previous, programs):
        super().__init__(len(programs))
        self.previous, self.programs = previous, programs

    def start_agents(self, extra=()):
        shutil.copy(self.previous, os.path.join(self.tools, OLD))
        for node, program in zip(self.nodes, (OLD, *self.programs[1:])):
            node.agent.program = program
        super().start_agents(extra)
        if self.programs[0] != OLD:
            renew_leader(self.nodes[0])


def renew_leader(node):
    """It gives the ledger an IPv6 prefix, which old agents must pass on."""
    node.sysctl(dual.FORWARDING, 1)
    node.agent.stop()
    node.agent.program = "weftd"
    node.agent.start(*node.agent.options, *IPV6)
    node.agent.wait_ready()
    wait_until(lambda: has_prefix(node) or NotYet("it has none"), 60, "the leader's IPv6 prefix")


def has_prefix(node):
    return node.agent.status().get("range6", "").startswith("fd12:3456:")


def upgrade(node):
    node.agent.stop()
    node.agent.program = "weftd"
    node.agent.start(*node.agent.options, "--blocks", 5)
    node.agent.wait_log("is ours in ledger version")
    log = node.agent.log_text(True)
    assert "-> continuing" in log, "the session does not continue"
    for words in ("cannot be read", "adopted", "rolled back"):
        assert words not in log, f"the upgraded agent says '{words}'"
    node.pod("upgraded").attach()


def check_queries(cluster, new):
    logged = [len(node.agent.log_text()) for node in cluster.nodes]
    said = new.agent.status("status", "--all")
    assert {row["name"]: (row["answered"], row["liveness"] in ("alive", "this node"))
            for row in said["nodes"]} == {node.name: (True, True) for node in cluster.nodes}, "rows"
    assert new.agent.status("events", "--all")["no_answer"] == [], "nodes without events"
    done = new.run("weftctl", "test", "-o", "json", check=False, timeout_s=120)
    said = json.loads(done.stdout)
    assert (done.returncode, said["failed"], said["nodes_not_tested"]) == (0, 0, 0), (
        f"the result of {done.stdout}")
    for node, begin in zip(cluster.nodes, logged):
        assert re.findall(r"connection to .*(?:lost|closed).*",
                          node.agent.log_text()[begin:]) == [], (
            f"connections that {node.name} has lost")
    step("the old agent answers queries, and keeps its connections")


def check_paths(cluster):
    """Between the two new agents. The old one accepts their records, and is never blamed."""
    old, = (node for node in cluster.nodes if node.agent.program == OLD)
    a, b = (node for node in cluster.nodes if node is not old)
    firewall(b, inbound=f"ip saddr {a.address} {TUNNEL} drop")
    wait_verdict([a, b], f"the firewall of {b.name} drops .*", "an unreachable path")
    assert path_of(a, old)["path"] in ("not measured", "reachable"), "the old agent is judged"
    firewall(b)
    wait_verdict([a, b], "", "fixed")
    check_queries(cluster, a)
    assert old.agent.count("counters", "malformed_frames") == 0, "frames that it refused"


def test_previous():
    previous = build_previous()
    for programs in ((OLD, "weftd", OLD), ("weftd", OLD, OLD)):
        with Mixed(previous, programs) as cluster:
            creator, successor, _ = cluster.nodes
            pods = cluster.attach_pods(1)
            addresses.assert_working(cluster.nodes)
            with traffic.Stream(pods[0], pods[1]) as stream:
                creator.run("weftctl", "leader", "move", successor.name)
                successor.agent.wait_log("this node keeps the ledger")
                for node in reversed(cluster.nodes):
                    upgrade(node)
                    if node is cluster.nodes[-1]:
                        check_paths(cluster)
                assert stream.end()["lost"] == 0, "lost packets"
            addresses.assert_working(cluster.nodes)
            assert programs[0] == OLD or has_prefix(creator), (
                "the prefix did not outlive an old leader")
            step(f"{programs[0]} was the leader, then {programs[1]}; all are upgraded")
