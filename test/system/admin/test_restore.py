# SPDX-License-Identifier: Apache-2.0
"""`weftctl ledger save` and `restore` with a file: bad files, members with a newer ledger, and a
cluster of which only the saved file is left."""

import os

import pytest

from wefttest import Cluster, step
from wefttest.layout import CONF, OWN_SECRET, SECRET
from wefttest.policies import load_policies
from wefttest.shared.admin_admin import DB_ONLY, must_protect, must_refuse, wait_rule
from wefttest.shared.admin_restore import RESTORE, give, save

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]


def begin_restore(node, saved):
    """The rig is the init system."""
    give(node, saved)
    node.run("cp", SECRET, OWN_SECRET)
    must_refuse(node, "no systemd", *RESTORE)
    node.agent.start("--conf", CONF)
    node.agent.wait_listening()


def reinstall(rig, node):
    node.forget_disk()
    rig.power_on(node)
    node.install(f"WEFT_NODE_IP={node.address}")


def check_refusals(rig, member, old):
    give(member, old)
    must_refuse(member, "has a newer ledger", *RESTORE, "--force")
    new = rig.add_node(3)
    new.install(f"WEFT_NODE_IP={new.address}")
    for bad in (b"", old[:-1], old[:99] + bytes([old[99] ^ 1]) + old[100:]):
        give(new, bad)
        must_refuse(new, "is damaged", *RESTORE)
    assert not os.path.exists(new.root("/var/lib/weft")), "a damaged file has made a node"
    new.enrol("init")
    give(member, save(new))
    must_refuse(member, "another cluster", *RESTORE, "--force")
    rig.power_off(new)


def test_restore():
    with Cluster(2, ("--range", "10.64.0.0/16", "--encrypt=prefer")) as rig:
        n1, n2 = rig.nodes
        old = save(n2)
        load_policies([n2], [DB_ONLY])
        check_refusals(rig, n2, old)
        saved, cluster = save(n2), n2.agent.status()["cluster_uuid"]
        rig.power_off(n1)
        n4 = rig.add_node(4)  # No member dials this address.
        n4.install(f"WEFT_NODE_IP={n4.address}")
        give(n4, old)
        must_refuse(n4, "without the cluster's secret", *RESTORE)
        assert not os.path.exists(n4.root("/var/lib/weft")), "a refusal has made a node"
        begin_restore(n4, old)
        must_refuse(n4, "has a newer ledger", *RESTORE, "--force")
        rig.power_off(n4)
        rig.power_off(n2)
        step("a new machine finds the member that knows more")
        for node in (n1, n2):
            reinstall(rig, node)
        begin_restore(n1, saved)
        must_refuse(n1, "add --force", *RESTORE)
        step(n1.weftctl(*RESTORE, "--force"))
        assert n1.agent.wait_ready()["cluster_uuid"] == cluster, "the cluster"
        n2.enrol(*n1.run("weftctl", "token").split()[1:])
        wait_rule([n1, n2], "prefer")
        must_protect(n2, "a")
        assert "n2.old-" in n2.run("weftctl", "ipam"), "the old nodes' blocks are lost"
