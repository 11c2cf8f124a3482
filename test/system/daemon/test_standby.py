# SPDX-License-Identifier: Apache-2.0
"""In Weft's pod an agent that cannot start stays up, says why, and recovers. The pod is imitated by
its directory; kube/test_platforms.py has a real one."""

import json
import os
import signal

import pytest

from wefttest import Cluster, NotYet, wait_until
from wefttest.agent import ask_weftctl
from wefttest.place import child_of

pytestmark = pytest.mark.cores(0.25)


@pytest.fixture
def node():
    with Cluster(1, start=False) as cluster:
        cluster.nodes[0].run("mkdir", "/run/weft-pod")
        yield cluster.nodes[0]


def wait_obstacle(node):
    def obstacle():
        answer = json.loads(ask_weftctl(node, "status").stdout)
        return answer["error"] if answer["code"] == "cannot-start" else NotYet(str(answer))
    return wait_until(obstacle, 30, "the obstacle", node.agent.processes())


@pytest.mark.parametrize("flag, value", [
    ("--policy=maybe", "env.WEFT_POLICY"), ("--range=10.0.0.0/8", "range"),
    ("--encrypt=maybe", "encryption"), ("--iface=eth7", "env.WEFT_IFACE")])
def test_wrong_setting_is_named_as_in_the_chart(node, flag, value):
    node.start_agent([], init=True, extra=[flag])
    assert f"(Helm value: {value})" in wait_obstacle(node)
    assert value in node.run("weftctl", "events", "--since", "1s")  # the liveness probe
    assert value in ask_weftctl(node, "doctor").stdout
    node.agent.process.terminate()
    node.agent.process.wait(30)


def test_agent_starts_when_the_cause_is_gone(node):
    node.ip("route add 10.40.0.0/16 dev eth0")
    node.start_agent([], init=True)
    assert "10.40.0.0/16" in wait_obstacle(node)
    node.ip("route del 10.40.0.0/16")
    node.agent.wait_ready()
    node.agent.stop()


def test_member_with_another_range_waits(node):
    node.start_agent([], init=True)
    node.agent.wait_ready()
    node.agent.stop()
    node.start_agent([], extra=["--range=10.244.0.0/16"])
    assert "(Helm value: range)" in wait_obstacle(node)


def test_crash_ends_the_container(node):
    node.start_agent([], init=True)
    node.agent.wait_ready()
    os.kill(child_of(node.agent.pid), signal.SIGKILL)
    assert node.agent.process.wait(30) == 128 + signal.SIGKILL
