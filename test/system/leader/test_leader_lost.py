# SPDX-License-Identifier: Apache-2.0
"""A power cut from which the leader does not return, --force, and its return (protocol.md 3.8)."""

import time
from pathlib import Path

import pytest

from wefttest import Cluster, NotYet, addresses, step, wait_until
from wefttest.layout import UNDERLAY
from wefttest.leader import wait_all
from wefttest.pod import CONFIG

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

CONTESTED = {**CONFIG, "runtimeConfig": {"ips": ["10.40.0.9"]}}


def lose_leader(rig, leader, living):
    before = [node.overlay_address() for node in living]
    for node in rig.nodes:
        rig.power_off(node)
    saved = Path(living[0].directory, "var-lib", "weft", "ledger-backup")
    saved.write_bytes(saved.read_bytes()[:100])
    living[1].address = f"{UNDERLAY}.99"
    for node in living:
        rig.power_on(node)
    began = time.monotonic()
    for node in living:
        node.start_agent([leader])  # as `weftctl join` leaves it
    for node in living:
        node.agent.wait_ready(15)
        node.pod("first").attach()
    addresses.assert_working(living)
    assert [node.overlay_address() for node in living] == before, "node addresses"
    step(f"pods talk {time.monotonic() - began:.1f} s after the agents' start, without a leader")


def advises_force(node):
    said = " ".join(node.run("weftctl", "status", check=False).stdout.split())
    assert "weftctl forget" not in said, f"advice that cannot work:\n{said}"
    return "leader n1 is missing" in said and "leader move --force" in said or NotYet(said)


def test_leader_lost():
    with Cluster(3) as rig:
        leader, *living = rig.nodes
        rig.attach_pods(1)
        addresses.assert_working(rig.nodes)
        lose_leader(rig, leader, living)
        wait_until(lambda: advises_force(living[0]), 30, "status to name the leader")
        refusal = living[0].run("weftctl", "set", "max-blocks", "9", "-o", "json", check=False)
        assert '"code":"leader-missing"' in refusal.stdout, f"the refusal is {refusal.stdout}"
        step(living[0].run("weftctl", "leader", "move", "--force"))
        wait_all(living, leader="n2", term=2)
        living[1].pod("contested").attach(CONTESTED)
        rig.power_on(leader)
        rig.cut([leader])
        leader.agent.start()
        leader.agent.wait_ready(15)
        leader.pod("own").attach()
        code, result = leader.pod("contested").cni("ADD", CONTESTED)
        assert code and "hears no other member" in result["msg"], f"ADD answers {result}"
        step("cut off, the old leader serves from its blocks, and grants nothing")
        rig.heal()
        wait_all(rig.nodes, leader="n2", term=2)
        addresses.assert_working(rig.nodes)
