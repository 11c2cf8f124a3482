# SPDX-License-Identifier: Apache-2.0
"""How `weftctl test` judges a query, with a fake agent. Its first query has one node, which
spares the wait for new probes."""

import resource
import socket
import struct

import pytest

from wefttest.cni.canned import NODE
from wefttest.cni.fakeagent import answers

pytestmark = [pytest.mark.sanitized, pytest.mark.cores(0.15)]

SILENT, SMALL, NO_TCP, LOSSY, WHOLE = 4, 5, 6, 7, 8


def node(row, path=WHOLE, state="ready", unsettled=False):
    """One of two."""
    return {"name": f"n{row + 1}", "liveness": "alive", "answered": True, "state": state,
            "path_peer": [1 - row], "path_state": [path], "path_size": [1300], "path_rtt_us": [1],
            "path_unsettled": [unsettled], "path_loss": [0]}


def replies(*queries):
    """weftctl asks for the status before each query."""
    return [answers(status=NODE, query=query)
            for query in ({"nodes": [{"name": "n1"}]}, *queries) for _ in range(2)]


@pytest.mark.parametrize("path, peer, code, passed", [
    pytest.param(LOSSY, node(1), 3, 4, id="lossy"),
    pytest.param(NO_TCP, node(1), 3, 4, id="no TCP"),
    pytest.param(SMALL, node(1), 3, 5, id="small"),
    pytest.param(SILENT, node(1), 3, 4, id="silent"),
    pytest.param(LOSSY, {**node(1), "fault": "its cable"}, 3, 3, id="to a broken node"),
    pytest.param(SILENT, {"name": "n2", "liveness": "alive"}, 1, 1, id="silent, as is its agent")])
def test_path_is_judged(weftctl, fake_agent, screen, path, peer, code, passed):
    """In a sample, a path in doubt is not waited for."""
    fake_agent(*replies({"nodes": [node(0, path), peer], "sampled": True}))
    result = weftctl.json("test", code=code)
    assert result["passed"] == passed
    screen("\n".join(failure["what"] for failure in result["failures"]))


@pytest.mark.parametrize("early", [
    pytest.param(node(1, state="attaching"), id="a node that starts"),
    pytest.param(node(1, SMALL, unsettled=True), id="a path in doubt")])
def test_waits_for(weftctl, fake_agent, early):
    fake_agent(*replies({"nodes": [node(0), early]}, {"nodes": [node(0), node(1)]}))
    result = weftctl.json("test")
    assert (result["passed"], result["failures"]) == (6, [])


def test_old_answers_are_freed(weftctl, fake_agent):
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

    fake_agent(*(step for nodes in queries for step in (measure, answers(query={"nodes": nodes}))))
    weftctl.env["ASAN_OPTIONS"] = "quarantine_size_mb=0"
    assert weftctl.finish(weftctl.start("test"))[0] == 0
    assert sizes[-1] - sizes[3] < 2 * megabytes, sizes
