#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=keeper-lost time=1000 needs=root tier=long build=gcc lane=waits
"""`weftctl keeper take` in real time (protocol.md 3.8), and the return of the old keeper."""

import check
from check import build_directory, must_equal, step
from rig import Rig
from space import NotYet, wait_until
from test_keeper import must_refuse, wait_all


def test():
    with Rig(5, build_directory()) as rig:
        living, off = rig.nodes[1:3], [*rig.nodes[3:], rig.nodes[0]]
        taker = living[0]
        rig.start_agents()
        rig.wait_connected()
        for node in off:
            rig.power_off(node)
        wait_until(lambda: "keeper take" in taker.agent.log_text() or NotYet("not logged"), 800,
                   "the keeper to be lost", [taker.agent.process])
        wait_all(living, state="lost")
        step(taker.run("weftctl", "keeper"))
        must_refuse(taker, "only 2 of 4", "take", "--yes")
        must_refuse(taker, "addresses can be given twice", "take", "--without", "n4")
        step(taker.run("weftctl", "keeper", "take", "--without", "n4", "--yes"))
        wait_all(living, keeper=taker.name, term=2)
        for node in off:
            rig.power_on(node)
            rig.start_agent(node)
            node.agent.wait_ready(60)
        wait_all(rig.nodes, keeper=taker.name, term=2)
        must_equal(len({node.pod("new").attach().address for node in rig.nodes}), 5, "addresses")
        step("the old keeper gives way")


if __name__ == "__main__":
    check.main(test)
