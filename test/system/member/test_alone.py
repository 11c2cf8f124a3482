# SPDX-License-Identifier: Apache-2.0
"""An agent that reaches nobody says whom it misses and why: the port is closed, the range or the
cluster's name is another, a name has no address. Nothing that it says leads into a second cluster.
A member that loses everybody says so in its log, too."""

import pytest

from wefttest import Cluster, wait_until
from wefttest.layout import UNDERLAY

pytestmark = pytest.mark.cores(0.1)

N1 = f"{UNDERLAY}.11"


@pytest.fixture(scope="module")
def cluster():
    """Only n1 runs."""
    with Cluster(2, start=False) as made:
        made.nodes[0].start_agent([], init=True)
        made.nodes[0].agent.wait_ready()
        yield made


def close_port(node, verdict):
    node.nft("table inet firewall { chain input { type filter hook input priority filter; "
             f"tcp dport 6785 {verdict}; }}; }}")


def is_in_one_line(text, *values):
    return any(all(value in line for value in values) for line in text.splitlines())


@pytest.mark.parametrize(("peer", "verdict", "options", "state"), [
    pytest.param(N1, "drop", [], "no answer", id="dropped"),
    pytest.param(N1, "reject", [], "no answer", id="rejected"),
    pytest.param(N1, "accept", ["--range", "10.64.0.0/12"], "refuses", id="another range"),
    pytest.param(N1, "accept", ["--cluster", "other"], "refuses", id="another cluster"),
    pytest.param("n3.example", "accept", [], "no address", id="unknown name")])
def test_newcomer_says_why_it_misses_its_peer(cluster, screen, peer, verdict, options, state):
    n1, n2 = cluster.nodes
    close_port(n1, verdict)
    n2.start_agent([], extra=["--peer", peer, *options])
    try:
        status = n2.agent.wait_status(
            lambda status: [target["state"] for target in status["targets"]] == [state], state)
        text = n2.weftctl("status", code=3)
        assert n2.agent.status()["cluster_uuid"] == ""
    finally:
        n2.agent.kill()
        n1.nft("delete table inet firewall")
    target, = status["targets"]
    assert target["target"] == peer
    screen(target["why"])
    assert is_in_one_line(text, peer, target["why"][:30]), text
    assert "weftctl init" not in text


def test_member_that_loses_everybody_says_so(cluster, screen):
    def line_and_reason():
        """The first dial may meet the dying agent, and fail for another reason than later ones."""
        status = n2.agent.status()
        return [(line, target["why"]) for target in status["targets"] if "6785" in target["why"]
                for line in n2.agent.messages()
                if N1 in line and target["why"] in line and status["detail"] in line]
    n1, n2 = cluster.nodes
    n2.start_agent([n1])
    n2.agent.wait_ready()
    assert n2.agent.status()["targets"] == []
    n1.agent.kill()
    line, why = wait_until(line_and_reason, 30, "a line of log with the reason of status")[0]
    screen(line)
    assert is_in_one_line(n2.weftctl("status", check=False).stdout, N1, why[:30])
