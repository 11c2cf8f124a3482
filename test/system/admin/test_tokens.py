# SPDX-License-Identifier: Apache-2.0
"""When a token ends before its time. member/test_join.py has the forged answers to `join`."""

import pytest

from wefttest import Cluster, wait_until
from wefttest.layout import CONF, OWN_SECRET

pytestmark = [pytest.mark.ci, pytest.mark.story, pytest.mark.cores(0.15)]


@pytest.fixture(scope="module")
def cluster():
    """n1 and n2 are managers, and n3 is a spare machine."""
    with Cluster(3, start=False) as made:
        n1, n2, _ = made.nodes
        for node in made.nodes:
            node.install()
        n1.enrol("init", n1.address)
        n2.enrol(*n1.invitation("--manager"))
        yield made


def test_token_for_a_manager_must_expire(cluster):
    for node in cluster.nodes[:2]:
        assert "must expire" in node.weftctl_refusal("token", "--manager", "--ttl", "forever")


def test_tokens_end_with_the_role_of_their_maker(cluster):
    n1, n2, n3 = cluster.nodes
    own = n1.invitation("--ttl", "forever")
    theirs = [n2.invitation("--manager")[2], n2.invitation("--ttl", "forever")[2]]
    n1.weftctl("demote", "n2")
    for token in theirs:
        assert "does not know the token" in n3.weftctl_refusal("join", n1.address, token)
    n3.enrol(*own)
    cluster.lasting = own


def test_events_name_the_manager(cluster):
    n1 = cluster.nodes[0]
    n1.weftctl("set", "max-blocks", 20)
    n1.weftctl("route", "add", "n3", "--network=metrics")
    n1.weftctl("route", "remove", "n3")
    events = n1.weftctl("events")
    for words in ("weftctl token on n2", "weftctl demote on n1", "weftctl set on n1",
                  "max-blocks is 20", "the host n3 is added for metrics"):
        assert words in " ".join(events.split())


def test_node_that_has_left_needs_a_new_token(cluster):
    n1, _, n3 = cluster.nodes
    n3.weftctl("leave", "--yes")
    n3.agent.restart(ready=False)
    n3.agent.wait_status(lambda status: status["state"] == "refused", "the refusal")
    assert "has left" in n3.weftctl_refusal(*cluster.lasting)
    n3.enrol(*n1.invitation())


def test_forgotten_manager_takes_its_tokens_along(cluster):
    n1, n2, _ = cluster.nodes
    n1.weftctl("promote", "n2")
    wait_until(lambda: n2.weftctl("token", check=False).returncode == 0, 30, "the promotion")
    token = n2.invitation("--manager")[2]
    n1.weftctl("forget", "n2", "--yes")
    assert "has no token" in n1.weftctl_refusal("token", "revoke", token)


def test_old_token_does_not_fetch_a_new_secret(cluster):
    n1, n2, _ = cluster.nodes
    n2.agent.stop()
    n2.run("weftd", "--reset=force", "--conf", CONF)
    n1.run("sh", "-c", f"weftctl secret >>{OWN_SECRET}")
    n1.agent.restart()
    assert "another secret" in n2.weftctl_refusal(*cluster.lasting)
    assert "outdated" in n1.weftctl("token", "list")
    n2.enrol(*n1.invitation())
    assert "valid for" in n1.weftctl("token", "list")
