#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=leader-lost time=1000 needs=root tier=long
"""`weftctl leader take` after a power cut (protocol.md 3.8), and the return of the old leader."""

from pathlib import Path

import rigroot  # noqa: F401 - test/rig's modules
import check
from check import build_directory, must_equal, step
from rig import Rig
from space import NotYet, wait_until
from leader.test_leader import must_refuse, wait_all


def backup_of(node):
    return Path(node.directory, "var-lib", "weft", "ledger-backup")


def test():
    with Rig(5, build_directory()) as rig:
        living, off = rig.nodes[1:3], [*rig.nodes[3:], rig.nodes[0]]
        taker = living[0]
        rig.start_agents()
        rig.wait_connected()
        wait_until(lambda: all(backup_of(node).exists() for node in living) or NotYet("none"), 120,
                   "the backups")
        for node in rig.nodes:
            rig.power_off(node)
        whole = backup_of(taker).read_bytes()
        backup_of(taker).write_bytes(whole[:len(whole) // 2])
        for node in living:
            rig.power_on(node)
            rig.start_agent(node)
        living[1].agent.wait_log("using this node's backup", 120)
        taker.agent.wait_log("backup of the ledger cannot be read", 120)
        step("after a power cut one whole backup is enough")
        wait_until(lambda: "leader take" in taker.agent.log_text() or NotYet("not logged"), 800,
                   "the leader to be lost", [taker.agent.process])
        wait_all(living, state="lost")
        step(taker.run("weftctl", "leader"))
        must_refuse(taker, "only 2 of 4", "take", "--yes")
        must_refuse(taker, "addresses can be given twice", "take", "--without", "n4")
        step(taker.run("weftctl", "leader", "take", "--without", "n4", "--yes"))
        wait_all(living, leader=taker.name, term=2)
        for node in off:
            rig.power_on(node)
            rig.start_agent(node)
            node.agent.wait_ready(60)
        wait_all(rig.nodes, leader=taker.name, term=2)
        must_equal(len({node.pod("new").attach().address for node in rig.nodes}), 5, "addresses")
        step("the old leader gives way")


if __name__ == "__main__":
    check.main(test)
