# SPDX-License-Identifier: Apache-2.0
"""A dead agent shows as down, and that changes no route: its pods stay reachable. The test is long
because an agent suspects nobody in its first minute."""

import pytest

from wefttest import Cluster, addresses

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.cores(0.1)]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(3) as made:
        made.wait_connected()
        made.attach_pods(1)
        yield made


def wait_n3_is(cluster, state):
    def is_shown(status):
        return ("n3", state) in [(peer["name"], peer["state"]) for peer in status["peers"]]
    for node in cluster.nodes[:2]:
        node.agent.wait_status(is_shown, f"n3 is {state}", "peers", seconds=200)
        assert ["n3", state] in [line.split()[:2] for line in node.weftctl("peers").splitlines()]


def forwarding_state(node):
    return node.state(), sorted(node.run("bridge", "fdb", "show", "dev", "weft-vx").splitlines())


def test_pods_of_a_dead_agent_stay_reachable(cluster):
    n1, n2, n3 = cluster.nodes
    before = forwarding_state(n1), forwarding_state(n2)
    n3.agent.kill()
    wait_n3_is(cluster, "down")
    status = n1.weftctl_json("status", code=3)
    assert (status["code"], status["faults"][0]["node"]) == ("down", "n3")
    assert status["faults"][0]["since_s"] > 0
    assert (forwarding_state(n1), forwarding_state(n2)) == before
    for pod in (n1.pods["n1-a"], n2.pods["n2-a"]):
        addresses.reach(pod, n3.pods["n3-a"])


def test_agent_that_returns_is_alive(cluster):
    cluster.nodes[2].agent.start()
    wait_n3_is(cluster, "alive")


def test_leave_needs_a_terminal_or_yes(cluster, screen):
    n3 = cluster.nodes[2]
    n3.pods["n3-a"].remove()
    screen(n3.weftctl_refusal("leave", stdin="y\n"))
    n3.weftctl("leave", "--yes")
    wait_n3_is(cluster, "left")
