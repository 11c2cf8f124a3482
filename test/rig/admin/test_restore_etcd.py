#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=restore-etcd time=400 needs=root tier=long
"""With etcd any member changes settings and takes the lease. Then etcd is emptied, all machines
are lost, and a new one restores the saved ledger."""

import rigroot  # noqa: F401 - test/rig's modules
import check
from admin.test_admin import must_refuse
from admin.test_restore import RESTORE, give, save
from check import Cluster, must, must_equal, step
from etcd import Etcd
from leader.test_etcd_move import wait_move
from leader.test_leader import wait_all


def test():
    with Cluster(2) as rig:
        etcd, n2 = Etcd(rig), rig.nodes[1]
        for node in rig.nodes:
            etcd.start_node(node)
        wait_move(n2, "store: etcd")
        old = save(n2)
        n2.run("weftctl", "set", "reclaim-after", "36h")
        step(n2.run("weftctl", "leader", "move"))
        wait_all(rig.nodes, leader="n2")
        saved = save(n2)
        for node in rig.nodes:
            rig.power_off(node)
        n3 = rig.add_node(3)
        etcd.start_node(n3)
        give(n3, old)
        must_refuse(n3, "has a newer ledger", *RESTORE, "--force")
        n3.agent.stop()
        etcd.ctl("del", "--prefix", "/")
        etcd.start_node(n3)
        give(n3, saved)
        must_refuse(n3, "add --force", *RESTORE)
        step(n3.weftctl(*RESTORE, "--force", timeout_s=150))
        must("node=n3" in etcd.ctl("get", "/weft/weft/ledger/head"), "etcd lacks the ledger")
        n3.agent.wait_ready()
        must_equal(n3.agent.status("set")["reclaim-after"], "36h", "the restored setting")


if __name__ == "__main__":
    check.main(test)
