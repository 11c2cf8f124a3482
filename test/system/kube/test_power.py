# SPDX-License-Identifier: Apache-2.0
"""All nodes lose power, an agent hangs, all machines are installed anew, and one is removed. The
status must name each fault, and no other."""

import re
import time

import pytest

from wefttest import wait_until
from wefttest.kube import nodes, objects, weft
from wefttest.kube.kubernetes import WAIT_S

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(900)]


@pytest.fixture(scope="module")
def kube():
    with weft.installed(3, "nftables") as made:
        assert_pods_start(made)
        yield made


def assert_pods_start(kube):
    nodes.assert_connected(kube, *nodes.start_pod_on_each(kube))


def wait_verdict(kube, code, value):
    """Until all nodes have this code, and one of them names the value."""
    wait_until(lambda: any(value in status["verdict"] for status in nodes.wait_code(kube, code)),
               WAIT_S, f"a verdict that names {value}", poll_s=1)


def test_pods_start_after_a_power_cut_without_any_write(kube):
    """A webhook refuses every ConfigMap, as a policy engine does whose pod needs the network."""
    machines, head = list(kube.nodes), weft.head(kube)
    kube.apply(objects.webhook("dead", "configmaps", ["CREATE", "UPDATE"],
                               clientConfig={"url": "https://127.0.0.1:1"}))
    for node in machines:
        kube.power_off(node)
    for node in machines:
        kube.power_on(node)
    assert_pods_start(kube)
    wait_verdict(kube, "store-refuses", "dead.weft.test")
    assert weft.head(kube) == head
    kube.kubectl("delete", "validatingwebhookconfiguration", "dead")
    nodes.wait_code(kube, "well")


def test_node_of_a_hung_agent_is_marked_after_a_minute(kube):
    """The kubelet is stopped too. It would replace the agent after about a minute, and an answer
    from the new agent rightly starts the minute again."""
    def is_marked():
        return kube.conditions(node)["NetworkUnavailable"]["status"] == "True"
    node, begun = kube.nodes[-1], time.monotonic()
    node.run("sh", "-c", "kill -STOP $(pidof kubelet weftd)")
    wait_until(is_marked, WAIT_S, "NetworkUnavailable is True", poll_s=0.5)
    assert time.monotonic() - begun > 55, "an upgrade of the agent would mark its Node"
    node.run("sh", "-c", "kill -CONT $(pidof kubelet weftd)")
    wait_until(lambda: not is_marked(), WAIT_S, "NetworkUnavailable is False again")
    nodes.wait_code(kube, "well")


def test_reinstalled_machines_serve_under_their_names(kube):
    old_nodes, old_head = list(kube.nodes), weft.head(kube)
    for node in old_nodes:
        nodes.remove(kube, node)
    for node in old_nodes:
        nodes.add(kube, node.name)
    assert_pods_start(kube)
    assert weft.head(kube)["cluster"] == old_head["cluster"]


def test_hint_removes_a_node_that_is_off(kube):
    leader = weft.leader(kube)
    gone = next(node for node in kube.nodes if node is not leader)
    kube.power_off(gone)
    wait_verdict(kube, "down", gone.name)
    agent = kube.nodes[0].agent
    kube.shell(re.search("'(kubectl .*?)'", agent.status()["faults"][0]["next"])[1])
    wait_until(lambda: all(weft.is_well(status, 2) for status in nodes.wait_code(kube, "well")),
               60, "the status counts two nodes", poll_s=1)
    assert [peer["state"] for peer in agent.status("peers")["peers"]
            if peer["name"] == gone.name] == ["removed"]
