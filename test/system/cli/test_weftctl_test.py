# SPDX-License-Identifier: Apache-2.0
"""How `weftctl test` judges a query, with a fake agent. Its first query has one node, which
spares the wait for new probes."""

import json
import resource
import socket
import struct
import subprocess
import tempfile

import pytest

from wefttest.cni import cases
from wefttest.cni.canned import NODE
from wefttest.cni.cases import equal, table
from wefttest.cni.fakeagent import FakeAgent, answers

pytestmark = [pytest.mark.sanitized, pytest.mark.cores(0.25)]

each_program = cases.with_each(cases.programs("agent", "cli", "weftctl"))
SILENT, SMALL, NO_TCP, LOSSY, WHOLE = 4, 5, 6, 7, 8


def node(row, path=WHOLE, state="ready", unsettled=False):
    """One of two."""
    return {"name": f"n{row + 1}", "liveness": "alive", "answered": True, "state": state,
            "path_peer": [1 - row], "path_state": [path], "path_size": [1300], "path_rtt_us": [1],
            "path_unsettled": [unsettled], "path_loss": [0]}


def judge(program, *queries):
    """weftctl asks for the status before each query."""
    alone = {"nodes": [{"name": "n1"}]}
    behaviours = [answers(status=NODE, query=query)
                  for query in (alone, *queries) for _ in range(2)]
    with (tempfile.TemporaryDirectory(prefix="weft-s-") as directory,
          FakeAgent(f"{directory}/s", *behaviours) as agent):
        done = subprocess.run([program, "test", "-o", "json"], capture_output=True, text=True,
                              env={"WEFT_SOCKET": agent.path}, timeout=50)
    equal(done.stderr, "", "errors")
    said = json.loads(done.stdout)
    return done.returncode, said["passed"], [failure["what"] for failure in said["failures"]]


ABSENT = {"name": "n2", "liveness": "alive"}


@table([("lossy", LOSSY, node(1), (3, 4, ["n1 loses packets to n2"])),
        ("no tcp", NO_TCP, node(1), (3, 4, ["n1 exchanges UDP, but no TCP, with n2"])),
        ("small", SMALL, node(1), (3, 5, ["n1 loses its large packets to n2"])),
        ("silent", SILENT, node(1),
         (3, 4, ["n1 has no working path, of unknown direction, with n2"])),
        ("to a broken node", LOSSY, {**node(1), "fault": "its cable"},
         (3, 3, ["n2 says: its cable", "2 more checks, on other nodes"])),
        ("silent, as is its agent", SILENT, ABSENT, (1, 1, []))])
@each_program
def test_a_path_is_judged(program, path, peer, want):
    """In a sample, a path in doubt is not waited for."""
    equal(judge(program, {"nodes": [node(0, path), peer], "sampled": True}), want, "the result")


@table([("a node that starts", node(1, state="attaching")),
        ("a path in doubt", node(1, SMALL, unsettled=True))])
@each_program
def test_it_waits_for(program, early):
    equal(judge(program, {"nodes": [node(0), early]}, {"nodes": [node(0), node(1)]}), (0, 6, []),
          "the result")


@each_program
def test_old_answers_are_freed(program):
    """It may query twenty times, and an answer about 10,000 nodes has many megabytes."""
    megabytes, sizes = 3, []
    starting = {**node(1, state="attaching"), "name": "x" * (megabytes << 20)}
    queries = [[{"name": "n1"}], *[[node(0), starting]] * 5, [node(0), node(1)]]

    def measure(conn, agent):
        pid, _, _ = struct.unpack(
            "3i", conn.sock.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))
        with open(f"/proc/{pid}/statm") as statm:
            sizes.append(int(statm.read().split()[1]) * resource.getpagesize() >> 20)
        answers(status=NODE)(conn, agent)

    behaviours = [step for nodes in queries for step in (measure, answers(query={"nodes": nodes}))]
    with (tempfile.TemporaryDirectory(prefix="weft-s-") as directory,
          FakeAgent(f"{directory}/s", *behaviours) as agent):
        subprocess.run([program, "test"], capture_output=True, check=True, timeout=50,
                       env={"WEFT_SOCKET": agent.path, "ASAN_OPTIONS": "quarantine_size_mb=0"})
    equal(sizes[-1] - sizes[3] < 2 * megabytes, True, f"no growth in {sizes} MiB")
