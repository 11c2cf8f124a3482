# SPDX-License-Identifier: Apache-2.0
"""An agent that reaches nobody says whom it misses and why: the port is closed, the range or the
cluster's name is another, a name has no address. Nothing that it says leads into a second cluster.
A member that loses everybody says so in its log, too."""

import pytest

from wefttest import Cluster, NotYet, step, wait_until

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

WAIT_S = 30
FILTER = """table inet fw {{
    chain input {{
        type filter hook input priority filter
        tcp dport 6785 {verdict}
    }}
}}
"""


def must_say(node, target, state, reason):
    """Of this target, in the status for programs and in the one for people."""
    def said():
        status = node.agent.status() or {"targets": []}
        return next((t for t in status["targets"] if t["state"] == state), NotYet(str(status)))
    found = wait_until(said, WAIT_S, f"{node.name} to say '{state}'", [node.agent.process])
    assert found["target"] == target, "the target"
    assert reason in found["why"], f"'{reason}' is not why: {found}"
    done = node.run("weftctl", "status", check=False)
    assert done.returncode == 3, "exit code of weftctl status"
    assert any(target in line and reason in line for line in done.stdout.splitlines()), (
        f"'{target}' and '{reason}' are not in one line:\n{done.stdout}")
    assert "weftctl init" not in done.stdout, f"this leads into a second cluster:\n{done.stdout}"
    assert node.agent.status()["cluster_uuid"] == "", "a cluster beside the first"


def check_newcomer(creator, node, state, reason, *extra, target=None, verdict=None):
    if verdict:
        creator.nft(FILTER.format(verdict=verdict))
    node.start_agent([] if target else [creator], extra=extra)
    must_say(node, target or creator.address, state, reason)
    node.agent.kill()
    if verdict:
        creator.nft("delete table inet fw")
    step(f"{verdict or ' '.join(extra)}: {reason}")


def check_member(creator, node):
    """It goes on; a person who reads the log or the status is told."""
    node.start_agent([creator])
    node.agent.wait_ready()
    assert node.agent.status()["targets"] == [], "whom a connected node misses"
    creator.agent.kill()
    words = f"no other node can be reached: pods here and their routes keep working; " \
            f"no connection to {creator.address}: connection refused on TCP 6785"
    wait_until(lambda: words in node.agent.log_text() or NotYet(node.agent.log_text()[-400:]),
               WAIT_S, f"{node.name} to log that it is alone", [node.agent.process])
    text = node.run("weftctl", "status", check=False).stdout  # the creator may be down by now
    assert f"dialling   {creator.address}  connection refused" in text, f"status:\n{text}"


def test_alone():
    with Cluster(2, start=False) as rig:
        creator, node = rig.nodes
        creator.start_agent([], init=True)
        creator.agent.wait_ready()
        check_newcomer(creator, node, "no answer", "no answer on TCP 6785", verdict="drop")
        check_newcomer(creator, node, "no answer", "connection refused on TCP 6785",
                       verdict="reject")
        check_newcomer(creator, node, "refuses", "its --range is 10.32.0.0/12",
                       "--range", "10.64.0.0/12")
        check_newcomer(creator, node, "refuses", "its --cluster differs", "--cluster", "other")
        check_newcomer(creator, node, "no address", "has no address now",
                       "--peer", "n3.example", target="n3.example")
        check_member(creator, node)
        step("a member that is alone says so")
