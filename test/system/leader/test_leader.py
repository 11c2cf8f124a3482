# SPDX-License-Identifier: Apache-2.0
"""The leader changes under a stream (protocol.md 3.2): it is moved, its log is put back, and it
leaves. test_leader_lost.py has a leader that is off."""

import subprocess
from pathlib import Path

import pytest

from wefttest import Cluster, NotYet, step, traffic, wait_until
from wefttest.leader import must_refuse, wait_all
from wefttest.pod import CONFIG

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]


def log_of(node):
    return Path(node.directory, "var-lib", "weft", "leader.log")


def restart_on_a_full_disk(node):
    identity = "/var/lib/weft/identity"
    for name in "ab":
        node.run("sh", "-c", "cat /dev/zero >>/var/lib/weft/filler", check=False)
        before = node.run("cksum", identity)
        node.agent.kill()
        node.agent.start()
        node.agent.wait_ready()
        assert node.run("cksum", identity) != before, "the start is not counted"
        node.pod(name).attach()
    step("an agent restarts on a full disk, and gives addresses")


def kill_under_a_move(leader, full):
    with leader.popen("weftctl", "leader", "move", full.name, text=True,
                      stderr=subprocess.PIPE) as asking:
        assert "not done yet" in asking.stderr.readline(), "the move does not wait for room"
        leader.agent.kill()
        assert "outcome is unknown" in asking.stderr.read(), "weftctl does not warn"
    leader.agent.start()
    wait_all([leader], leader=leader.name, state="alive")
    step("the ledger does not move to a full disk")


def move(rig, old, new):
    must_refuse(old, "no node 'n9'", "move", "n9")
    said = old.run("weftctl", "leader", "move", new.name)
    wait_all(rig.nodes, leader=new.name, term=2, state="alive")
    wait_until(lambda: log_of(old).stat().st_size < 32 or NotYet("it is there"), 30,
               "the old term key to be erased", [old.agent.process])
    step(f"the ledger is moved:\n{said}")


def attach_in_free_block(pod):
    """A fixed address could be in a node's first grant, which is random."""
    used = str(pod.node.agent.status("ipam")["blocks"])
    free = next(f"10.{n}.1.9" for n in range(33, 48) if f"10.{n}." not in used)
    return pod.attach({**CONFIG, "runtimeConfig": {"ips": [free]}})


def put_back(rig, leader, other):
    old = log_of(leader).read_bytes()
    pod = attach_in_free_block(other.pod("late"))
    leader.agent.kill()
    log_of(leader).write_bytes(old)
    leader.agent.start()
    leader.agent.wait_listening()
    wait_all(rig.nodes, leader=leader.name, term=3)
    assert "rolled back" in leader.agent.log_text(True), "no alarm"
    assert pod.check() == (0, None), "CHECK in the block that the old log lacks"
    step("an old leader.log is replaced by the members' ledger")


def test_leader():
    with Cluster(4, start=False) as rig:
        first, second, *others = rig.nodes
        full = others[0]
        full.run("mount", "--mkdir", "-t", "tmpfs", "-o", "size=256k,mode=700", "weft-small",
                 "/var/lib/weft")
        rig.start_agents()
        rig.wait_connected()
        pods = [node.pod("web").attach() for node in others]
        with traffic.Stream(*pods) as stream:
            restart_on_a_full_disk(full)
            kill_under_a_move(first, full)
            move(rig, first, second)
            put_back(rig, second, first)
            second.run("weftctl", "leave", "--yes")
            rig.power_off(second)
            wait_all([first, *others], term=4)
            attach_in_free_block(first.pod("later"))
            assert stream.end()["lost"] == 0, "packets lost"
        step("the leader has left, and its successor grants a block")
