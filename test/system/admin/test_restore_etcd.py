# SPDX-License-Identifier: Apache-2.0
"""With etcd any member changes settings and takes the lease. Then etcd is emptied, all machines
are lost, and a new one restores the saved ledger."""

import pytest

from wefttest import Cluster, step
from wefttest.etcd import Etcd
from wefttest.leader import wait_all
from wefttest.shared.admin_admin import must_refuse
from wefttest.shared.admin_restore import RESTORE, give, save
from wefttest.shared.leader_etcd_move import wait_move

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.cores(0.25),
              pytest.mark.time_limit(400)]


def test_restore_etcd():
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
        assert "node=n3" in etcd.ctl("get", "/weft/weft/ledger/head"), "etcd lacks the ledger"
        n3.agent.wait_ready()
        assert n3.agent.status("set")["reclaim-after"] == "36h", "the restored setting"
