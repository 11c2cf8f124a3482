# SPDX-License-Identifier: Apache-2.0
"""The agent refuses wrong settings, and a second agent, in one sentence each. Its disk works in
a new machine. People who ask a missing agent get a clear answer."""

import os
import subprocess

import pytest

from wefttest import Cluster, RigError, build_directory, keys, step, traffic, wait_until
from wefttest.agent import CONFINE
from wefttest.layout import RANGE, TOOLS
from wefttest.place import fail_on_difference

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

REFUSAL_S = 30
OVERLAP = "10.40.0.0/16"
OTHER_RANGE = "10.99.0.0/16"
ELSEWHERE = ("--state=/var/lib/two", "--run=/run/two", "--port=7785", "--vxlan-port=7785",
             "--metrics-address=127.0.0.1:7786")
STRANGER = """
import socket, sys
taken = socket.socket(socket.AF_UNIX)
taken.bind("\\0" + sys.argv[1])
if sys.argv[2] == "1":
    taken.listen()
print("ready", flush=True)
sys.stdin.read()
"""
INSIDE = "10.47.255.1"  # of others, and in the range


def refusal(node, *options, env=None, confine=CONFINE, lines_told=1):
    """Start an agent that must not start. Returns its last words."""
    words = ("--name", node.name, "--secret-file=none", "--node-ip", node.address)
    keys.provide(node.root("/var/lib/weft"), creates=True)
    try:
        done = node.run(*confine, f"{TOOLS}/weftd", *words, *options, env=env, check=False,
                        timeout_s=REFUSAL_S)
    except subprocess.TimeoutExpired:
        raise RigError(f"weftd {' '.join(options)} {env or ''} started, or says nothing for "
                       f"{REFUSAL_S} s") from None
    lines = done.stderr.strip().splitlines()
    assert done.returncode > 0, (
        f"weftd {' '.join(options)} {env or ''} ended with " f"{done.returncode}: {done.stderr}")
    assert lines, f"weftd {' '.join(options)} {env or ''} does not say why it ends"
    return "\n".join(lines[-lines_told:])


def check_values(node):
    """A wrong value is named, and what was expected instead."""
    for option, value in (("--range", "10.32.0.0/33"), ("--range", "tomorrow"),
                          ("--node-ip", "192.168.56"), ("--policy", "maybe"),
                          ("--peer", "a b"), ("--iface", "eth7")):
        for words, env in (((f"{option}={value}",), None),
                           ((), {"WEFT_" + option[2:].replace("-", "_").upper(): value})):
            if env and option == "--node-ip":
                continue  # the command line, which has it already, goes first
            said = refusal(node, *words, env=env)
            assert value in said, f"{words or env}: the value is not named: {said}"
    assert "--colour" in refusal(node, "--colour=red"), "an unknown flag is not named"


def check_world(node):
    node.ip(f"route add {OVERLAP} via 192.168.56.1")
    said = refusal(node)
    assert OVERLAP in said and RANGE in said, f"overlapping route: {said}"
    node.ip(f"route del {OVERLAP} via 192.168.56.1")
    said = refusal(node, confine=("setpriv", "--no-new-privs", "--bounding-set=-net_admin"))
    assert "NET_ADMIN" in said, f"without CAP_NET_ADMIN: {said}"
    node.run("mkdir", "-p", "/run/weft", "/var/lib/disk")
    node.run("mount", "--bind", "/var/lib/disk", "/run/weft")
    said = refusal(node)
    assert "/run/weft" in said, f"/run/weft on a disk: {said}"
    node.run("umount", "/run/weft")


def check_overlap(rig):
    """Others' network inside the range reaches pods."""
    node = rig.nodes[0]
    rig.router.ip(f"addr add {INSIDE}/32 dev lo")
    node.ip(f"route add {INSIDE} via 192.168.56.1")
    node.start_agent([], init=True, extra=["--allow-overlap=on"])
    node.agent.wait_ready()
    pod = node.pod("overlapped").attach()
    rig.router.ip(f"route add {pod.address} via {node.address}")
    answer = traffic.ping(rig.router, pod.address, traffic.PING_S, "-I", INSIDE)
    assert answer is None, f"from {INSIDE}, which is in the range: {answer}"
    pod.detach()
    node.agent.stop()
    node.ip(f"route del {INSIDE}")


def check_absence(node):
    for verb in ("status", "peers", "ipam", "pods"):
        done = node.run("weftctl", verb, check=False)
        assert done.returncode != 0 and "not running" in done.stderr and not done.stdout, (
            f"weftctl {verb} without an agent: {done}")


def start_alone(rig):
    node = rig.nodes[0]
    node.start_agent([], init=True)
    status = node.agent.wait_ready()
    peers = node.run("weftctl", "peers", "-v")
    assert f"kernel version {os.uname().release}" in peers, peers
    assert status["auth"] == "secret", "auth"
    return status["uid"]


def check_plain_pods(node):
    """weftctl attach and detach: the same for plain Linux, without a runtime."""
    pods = [node.pod(name) for name in ("p1", "p2")]
    for pod in pods:
        node.run("weftctl", "attach", pod.path)
        pod.address = next(a["local"] for a in pod.link("eth0")["addr_info"]
                           if a["family"] == "inet")
    assert traffic.ping(pods[0], pods[1].address) is None, "plain pods do not reach each other"
    assert (sorted(p["ip"] for p in node.agent.status("pods")["pods"]) ==
            sorted(p.address for p in pods)), "weftctl pods"
    for pod in pods:
        node.run("weftctl", "detach", pod.path)
        assert pod.run("ip", "link", "show", "eth0", check=False).returncode, (
            f"{pod.name} still has its eth0")
    assert node.agent.status("pods")["pods"] == [], "weftctl pods after detach"


# ---- a second one

def claimed_name(node):
    """The name by which an agent knows that there is another."""
    names = [line.partition(" @")[2] for line in node.run("cat", "/proc/net/unix").splitlines()]
    return next(name for name in names if name.startswith("weftd"))


def check_second_agent(node):
    """It would take the first one's pods for a stranger's: it is refused whatever it has of its
    own, and leaves nothing; so is a reset."""
    keys.provide(node.root("/var/lib/two"))
    before = node.state()
    for options in ((), (f"--range={OTHER_RANGE}",), ("--reset",)):
        said = refusal(node, *ELSEWHERE, *options)
        assert f"another weftd (pid {node.agent.pid}) runs in this network -> stop it first" in said, f"a second weftd with {options}: {said}"
    said = refusal(node, *ELSEWHERE, confine=("unshare", "--pid", "--fork", "--kill-child",
                                              *CONFINE))
    assert "another weftd (in another container) runs" in said, f"a second in a container: {said}"
    assert not node.run("ls", "-d", "/var/lib/two/lock", "/run/two", check=False).stdout, (
        "a weftd that was refused left a directory")
    fail_on_difference(before, node.state(), "a second weftd was refused")


def check_taken_name(node):
    """Anybody may take the name by which agents know each other: that keeps none out."""
    name = claimed_name(node)
    node.agent.stop()
    for listens, said in ((1, "user 65534 (pid "), (0, "another program holds weftd's name")):
        stranger = node.popen("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups",
                              "python3", "-c", STRANGER, name, listens, stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE)
        traffic.wait_line(stranger, 30, "the stranger")
        node.agent.start()
        node.agent.wait_ready()
        assert said in node.agent.log_text(True), f"not told: {said}"
        node.agent.stop()
        traffic.stop(stranger)
        stranger.stdin.close()


def check_other_range(node):
    """Pods that the agent cannot know go on as they are, until the runtime deletes them."""
    pod = node.pod("old")
    node.agent.start()
    node.agent.wait_ready()
    address = pod.attach().address
    node.agent.stop()
    said = refusal(node, f"--range={OTHER_RANGE}", lines_told=2)
    assert f"use {RANGE}, or remove Weft from this node first (weftd --reset" in said, said
    node.run("rm", "-r", "/var/lib/weft", "/run/weft")
    node.agent.start(*node.agent.options, f"--range={OTHER_RANGE}")
    node.agent.wait_ready()
    said = node.agent.log_text(True)
    assert f"({address}) belongs to another range or another agent -> left alone" in said, said
    answer = traffic.ping(node, address)
    assert answer is None, f"{address} of another range: {answer}"
    pod.detach()
    wait_until(lambda: len(node.weft_links()) == 1, 30, "its interface is gone")


def check_new_machine(rig):
    node = rig.nodes[0]
    uid = start_alone(rig)
    rig.power_off(node)
    node.macs = [mac[:-2] + "80" for mac in node.macs]
    node.change_machine_id()
    rig.power_on(node)
    assert start_alone(rig) == uid, "the uid in a new machine"


def test_start():
    assert os.path.exists(os.path.join(build_directory(), "agent", "weftd")), "no agent was built"
    with Cluster(1, start=False) as rig:
        node = rig.nodes[0]
        check_absence(node)
        check_values(node)
        step("wrong values are refused by name")
        check_world(node)
        step("a world that does not fit is refused")
        start_alone(rig)
        check_plain_pods(node)
        check_second_agent(node)
        step("plain pods; a second agent is refused")
        check_taken_name(node)
        check_absence(node)
        step("a stranger who has the name keeps no agent out; weftctl without an agent")
        check_overlap(rig)
        step("a host's route inside the range, allowed")
        check_other_range(node)
        step("pods of another range are left as they are")
    with Cluster(1, start=False) as rig:
        check_new_machine(rig)
        step("the disk keeps its identity in a new machine")
