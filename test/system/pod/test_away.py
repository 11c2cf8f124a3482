# SPDX-License-Identifier: Apache-2.0
"""What each CNI command answers when the agent cannot serve: it is away, hangs, has no cluster yet
or no free address. Afterwards runtime, agent and kernel name the same pods. test_kill.py has the
kills at random moments, test_verbs.py CHECK with a hung agent, and test/tools/cni-contract the healthy
node."""

import os
import select
import signal
import time

import pytest

from wefttest import Cluster, NotYet, is_long, step, wait_until
from wefttest.layout import TOOLS
from wefttest.shared.pod_away import NEWEST, Call, make_pods
from wefttest.shared.pod_kill import check_books

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

NOTHING_VALID = {**NEWEST, "cni.dev/valid-attachments": []}
INSTALLED = "/var/lib/cni"
FLAGS = ("--cni-conf-dir", INSTALLED, "--cni-bin-dir", INSTALLED, "--cni-shim", f"{TOOLS}/weft")
CROWD, KILLED = 100, 5
FIRST_BLOCK = 63  # addresses for pods


def call(pod, command, config=NEWEST):
    return Call(pod, command).send(config)


def call_check(pod):
    return call(pod, "CHECK", {**NEWEST, "prevResult": pod.result})


def has_eth0(pod):
    return pod.run("ip", "link", "show", "eth0", check=False).returncode == 0


def must_answer_quickly(pod):
    """STATUS and VERSION. On a busy machine the best of several tries counts."""
    def status_in_time():
        status = Call(pod, "STATUS")
        wait_until(lambda: os.readlink(f"/proc/{status.process.pid}/exe").endswith("/weft"), 20,
                   "the CNI program runs", [status.process])
        select.select([status.send().process.stdout], [], [], 20)
        took_ms = 1000 * (time.monotonic() - status.sent)
        status.end(50)
        return took_ms < 100 or NotYet(f"{took_ms:.0f} ms")
    wait_until(status_in_time, 5, "STATUS within 100 ms")
    assert pod.cni("VERSION")[0] == 0, "the exit status of VERSION"


def check_crowd(node):
    """The killed ones get their DEL, as from containerd."""
    calls = [Call(pod, "ADD") for pod in make_pods(node, "crowd", CROWD)]
    killed = calls[::CROWD // KILLED]
    for number, add in enumerate(calls):
        add.send()
        for index, victim in enumerate(killed):
            if number == calls.index(victim) + 2 * index:  # each has come further than the last
                victim.process.kill()
    for add in calls:
        if add in killed:
            add.process.communicate()
            call(add.pod, "DEL").end(0)
        else:
            add.end(0, seconds=60)
    check_books(node)
    return [add.pod for add in calls if add not in killed]


def check_stranger(pod):
    nobody = ("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups")
    Call(pod, "DEL", nobody).send().end(11)
    call_check(pod).end(0)


def check_away(node, stays, broken, ends):
    node.agent.stop()
    node.run("test", "-f", f"{INSTALLED}/10-weft.conflist", "-a", "-x", f"{INSTALLED}/weft")
    add = call(node.pod("too-late"), "ADD")
    gc = call(stays, "GC", NOTHING_VALID)
    must_answer_quickly(stays)
    call_check(stays).end(0)
    broken.ip("link del eth0")
    assert broken.cni("CHECK", {**NEWEST, "prevResult": broken.result})[0], "CHECK without a link"
    for pod in (broken, ends):
        call(pod, "DEL").end(0)
    add.end(11, "the agent is not running", seconds=6)
    gc.end(11, "the agent is not running")
    assert [has_eth0(pod) for pod in (stays, ends, add.pod)] == [True, False, False], "eth0"
    node.agent.start()
    node.agent.wait_listening()
    living = sum(pod.address is not None for pod in node.pods.values())
    wait_until(lambda: len(node.agent.status("pods")["pods"]) == living or NotYet("more pods"), 1,
               "the agent frees what ended without it")
    check_books(node)


def check_hung(node, stays):
    """One pod's namespace is removed while its ADD waits."""
    node.agent.process.send_signal(signal.SIGSTOP)
    add = call(node.pod("vanishes"), "ADD").wait_sent()
    add.pod.remove_netns()
    must_answer_quickly(stays)
    node.agent.process.send_signal(signal.SIGCONT)
    add.process.communicate(timeout=20)
    call(add.pod, "DEL").end(0)
    call(stays, "STATUS").end(0)
    check_books(node)


def check_del_overtakes_add(node):
    """The agent finds both at once, and the ADD's caller still waits."""
    pod = node.pod("overtaken")
    node.agent.process.send_signal(signal.SIGSTOP)
    add, delete = call(pod, "ADD").wait_sent(), call(pod, "DEL").wait_sent()
    node.agent.process.send_signal(signal.SIGCONT)
    delete.end(0)
    add.process.communicate(timeout=20)
    assert not has_eth0(pod), "the ADD came true after its DEL"
    check_books(node)


def check_hung_for_long(node, ends):
    """The callers give up. The DEL is carried out all the same, and the ADD and the GC are not."""
    begins = node.pod("given-up")
    node.agent.process.send_signal(signal.SIGSTOP)
    for waiting in [call(begins, "ADD"), call(ends, "DEL"), call(ends, "GC", NOTHING_VALID)]:
        waiting.end(11, "did not answer within", seconds=35)
    node.agent.process.send_signal(signal.SIGCONT)
    ends.address = None
    check_books(node)


def check_restart_under_calls(node, ends):
    """A hung agent is killed, and the next one answers the calls that it had."""
    node.agent.process.send_signal(signal.SIGSTOP)
    add, delete = call(node.pod("patient"), "ADD").wait_sent(), call(ends, "DEL").wait_sent()
    add.process.send_signal(signal.SIGSTOP)  # its wait for the next agent is by the wall clock
    node.agent.kill()
    node.agent.start()
    node.agent.wait_ready()
    add.process.send_signal(signal.SIGCONT)
    add.end(0)
    delete.end(0)
    check_books(node)


def check_exhausted(node):
    """The node creates a cluster of its own, in which it may have one block."""
    node.agent.stop()
    node.run("rm", "/var/lib/weft/identity", "/run/weft/identity")
    node.start_agent([], True, ("--blocks", "1"))
    node.agent.wait_ready()
    node.run("weftctl", "set", "max-blocks", "1")
    refused, stays, *others = make_pods(node, "filler", FIRST_BLOCK + 1)
    for add in [call(pod, "ADD") for pod in others]:
        add.end(0)
    call(stays, "STATUS").end(0)
    call(stays, "ADD").end(0)
    call(stays, "STATUS").end(50, "no free address")
    call(refused, "ADD").end(11, "no free address")
    assert not has_eth0(refused), "a refused pod has an interface"
    call_check(stays).end(0)
    call(stays, "DEL").end(0)
    call(stays, "STATUS").end(0)
    check_books(node)


def run_all(rig):
    node, lonely = rig.nodes
    rig.cut([lonely])
    node.start_agent([], True, (*FLAGS, "--blocks", 1))
    lonely.start_agent([node])
    lonely.agent.wait_listening()
    early = call(lonely.pod("early"), "ADD")
    call(early.pod, "STATUS").end(50, "not ready")
    node.agent.wait_ready()
    pods = check_crowd(node)
    step(f"{CROWD} ADDs at once, {KILLED} of them killed: nothing leaks")
    stays = pods.pop()
    check_stranger(stays)
    check_away(node, stays, pods.pop(), pods.pop())
    step("without an agent: ADD and GC 11, STATUS 50; CHECK, DEL and VERSION work")
    early.end(11, "no block of addresses yet")
    call(early.pod, "DEL").end(0)
    step("without a cluster: ADD 11, STATUS 50")
    check_del_overtakes_add(node)
    check_restart_under_calls(node, pods.pop())
    check_hung(node, stays)
    if is_long():
        check_hung_for_long(node, pods.pop())
    step("with a hung agent: STATUS 50; VERSION works; other calls wait")
    check_exhausted(lonely)
    step("without a free address: ADD 11, STATUS 50")


def test_away():
    with Cluster(2, start=False) as rig:
        try:
            run_all(rig)
        except BaseException:
            Cluster.show_logs(rig)
            raise
