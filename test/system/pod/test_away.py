# SPDX-License-Identifier: Apache-2.0
"""What each CNI command answers when the agent cannot serve: it is away, hangs, or has no cluster
or no free address. Afterwards the runtime, the agent and the kernel must name the same pods.

test_kill.py kills at random moments, and test/system/cni covers the healthy node.
"""

import signal
import time

import pytest

from wefttest import Cluster, NotYet, wait_until
from wefttest.agent import stopped
from wefttest.inventory import wait_pods_agree
from wefttest.layout import TOOLS
from wefttest.pod import NEWEST, CniCall
from wefttest.screens import masked_pods

pytestmark = pytest.mark.cores(0.25)

TRY_LATER, NOT_AVAILABLE = 11, 50
NOTHING_VALID = {**NEWEST, "cni.dev/valid-attachments": []}
INSTALLED = "/var/lib/cni"
FLAGS = ("--cni-conf-dir", INSTALLED, "--cni-bin-dir", INSTALLED, "--cni-shim", f"{TOOLS}/weft")
CROWD, KILLED = 100, 5
FIRST_BLOCK = 63  # addresses for pods


@pytest.fixture(scope="module")
def cluster():
    """n1 works. n2 waits to join, but cannot reach it."""
    with Cluster(2, start=False) as made:
        node, lonely = made.nodes
        made.cut([lonely])
        node.start_agent([], True, (*FLAGS, "--blocks", 1))
        lonely.start_agent([node])
        lonely.agent.wait_listening()
        node.agent.wait_ready()
        yield made


@pytest.fixture(scope="module", autouse=True)
def early_add(cluster):
    """An ADD on n2. It takes a while to give up, so it runs beside the other tests."""
    return call(cluster.nodes[1].pod("early"), "ADD")


@pytest.fixture(scope="module")
def stays(node):
    return node.pod("stays").attach(NEWEST)


def call(pod, command, config=NEWEST):
    return CniCall(pod, command).send(config)


def check(pod):
    return pod.cni("CHECK", {**NEWEST, "prevResult": pod.result})[0]


def has_eth0(pod):
    return pod.run("ip", "link", "show", "eth0", check=False).returncode == 0


def assert_status_does_not_wait(pod):
    """STATUS must notice by itself, and not by its time-out of 900 ms. The best try counts."""
    def is_prompt():
        begun = time.monotonic()
        pod.cni_refusal("STATUS", NOT_AVAILABLE, NEWEST)
        return (took_s := time.monotonic() - begun) < 0.9 or NotYet(f"it took {took_s:.1f} s")
    wait_until(is_prompt, 30, "a prompt STATUS")
    assert pod.cni("VERSION")[0] == 0


def test_killed_adds_in_a_crowd_leak_nothing(node):
    """The killed ones get their DEL, as from containerd."""
    adds = [CniCall(pod, "ADD") for pod in node.many_pods("crowd", CROWD)]
    killed = adds[::CROWD // KILLED]
    for number, add in enumerate(adds):
        add.send()
        for index, victim in enumerate(killed):
            if number == adds.index(victim) + 2 * index:  # each has come further than the last
                victim.kill()
    for add in adds:
        if add in killed:
            call(add.pod, "DEL").end()
        else:
            add.end()
    wait_pods_agree(node)


def test_only_root_is_served(stays):
    nobody = ("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups")
    CniCall(stays, "DEL", nobody).send().end(TRY_LATER)
    assert check(stays) == 0


def test_without_an_agent(node, stays, pod, screen):
    """ADD, GC and STATUS fail. CHECK, DEL and VERSION work."""
    broken, ends = (node.pod(name).attach(NEWEST) for name in ("broken", "ends"))
    node.agent.stop()
    node.run("test", "-f", f"{INSTALLED}/10-weft.conflist", "-a", "-x", f"{INSTALLED}/weft")
    add, gc = call(pod, "ADD"), call(stays, "GC", NOTHING_VALID)
    assert_status_does_not_wait(stays)
    assert check(stays) == 0
    broken.ip("link del eth0")
    assert check(broken) != 0
    broken.detach()
    ends.detach()
    screen(add.end(TRY_LATER, seconds=20), "ADD")  # it would wait 30 s for an agent that hangs
    screen(gc.end(TRY_LATER), "GC")
    assert [has_eth0(one) for one in (stays, ends, pod)] == [True, False, False]

    node.agent.start()
    living = sum(one.address is not None for one in node.pods.values())
    node.agent.wait_status(lambda status: len(status["pods"]) == living,
                           "the ended pods are freed before the first audit", "pods", seconds=20)
    wait_pods_agree(node)


def test_del_overtakes_add(node, pod):
    """The agent finds both at once, and the ADD's caller still waits."""
    with stopped(node.agent):
        add, delete = call(pod, "ADD").wait_sent(), call(pod, "DEL").wait_sent()
    delete.end()
    add.process.communicate(timeout=60)
    assert not has_eth0(pod)
    wait_pods_agree(node)


def test_next_agent_answers_the_calls_of_a_killed_one(node, pod):
    ends = node.pod("ends-in-restart").attach()
    node.agent.process.send_signal(signal.SIGSTOP)
    add, delete = call(pod, "ADD").wait_sent(), call(ends, "DEL").wait_sent()
    add.process.send_signal(signal.SIGSTOP)  # its wait for the next agent is by the wall clock
    node.agent.restart(kill=True)
    add.process.send_signal(signal.SIGCONT)
    add.end()
    delete.end()
    wait_pods_agree(node)


def test_namespace_vanishes_while_the_agent_hangs(node, stays):
    with stopped(node.agent):
        add = call(node.pod("vanishes"), "ADD").wait_sent()
        add.pod.remove_netns()
        assert_status_does_not_wait(stays)
    add.process.communicate(timeout=60)
    add.pod.detach()
    call(stays, "STATUS").end()
    wait_pods_agree(node)


@pytest.mark.slow
def test_callers_give_up_on_a_hung_agent(node, pod, screen):
    """The DEL is carried out all the same. The ADD and the GC are not."""
    ends = node.pod("ends-late").attach()
    with stopped(node.agent):
        for waiting in [call(pod, "ADD"), call(ends, "DEL"), call(ends, "GC", NOTHING_VALID)]:
            screen(masked_pods(waiting.end(TRY_LATER)), waiting.command)
    ends.address = None
    wait_pods_agree(node)


@pytest.mark.story
class TestLonelyNode:
    def test_without_a_cluster(self, early_add, screen):
        screen(masked_pods(call(early_add.pod, "STATUS").end(NOT_AVAILABLE)), "STATUS")
        screen(masked_pods(early_add.end(TRY_LATER)), "ADD")
        early_add.pod.detach()

    def test_without_a_free_address(self, cluster, screen):
        """The node creates a cluster of its own, in which it may have one block."""
        node = cluster.nodes[1]
        node.agent.stop()
        node.run("rm", "/var/lib/weft/identity", "/run/weft/identity")
        node.start_agent([], True, ("--blocks", "1"))
        node.agent.wait_ready()
        node.weftctl("set", "max-blocks", "1")
        refused, last, *others = node.many_pods("filler", FIRST_BLOCK + 1)
        for add in [call(pod, "ADD") for pod in others]:
            add.end()
        call(last, "STATUS").end()
        call(last, "ADD").end()

        error = last.cni("STATUS", NEWEST)[1]
        assert error["code"] == NOT_AVAILABLE
        screen(error["details"], "STATUS")
        screen(masked_pods(call(refused, "ADD").end(TRY_LATER)), "ADD")
        assert not has_eth0(refused)
        assert check(last) == 0

        last.detach()
        call(last, "STATUS").end()
        wait_pods_agree(node)
