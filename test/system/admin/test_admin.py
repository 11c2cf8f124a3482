# SPDX-License-Identifier: Apache-2.0
"""Any member changes the ledger: settings, range, policies and the leader. A ledger that goes back
lowers neither encryption nor policies."""

import json
import os
import secrets
import time

import pytest

from wefttest import Cluster, step
from wefttest.leader import wait_all
from wefttest.policies import load_policies, policy
from wefttest.shared.admin_admin import DB_ONLY, must_protect, must_refuse, wait_rule

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]


def boot(rig, node):
    rig.power_on(node)
    node.agent.start()
    node.agent.wait_ready()


def check_verbs(n1, n2, n3):
    must_refuse(n2, "no setting", "set", "colour", "red")
    must_refuse(n2, "cannot be '65'", "set", "max-blocks", "65")
    must_refuse(n2, "only a ledger in etcd", "set", "reclaim-after", "1d")
    must_refuse(n2, "same address", "range", "10.33.0.0/16")
    n2.run("weftctl", "set", "max-blocks", "20")
    n3.run("weftctl", "range", "10.32.0.0/15", "--yes")
    assert n3.agent.status("set")["max-blocks"] == "20", "the setting on another node"
    n3.run("weftctl", "leader", "move", "n2")
    assert n3.agent.status("leader")["leader"] == "n2", "the leader after the command"
    n1.run("weftctl", "leader", "move", "--force")
    assert "handed over" in n2.agent.log_text(), "--force has passed over a leader that answers"
    step(n1.run("weftctl", "set"))


def check_policies(rig, n2, n3):
    def noise(count):
        return [policy(f"p{secrets.token_hex(30)}", {"app": "none"}, []) for _ in range(count)]
    must_refuse(n2, "the limit is 32 KiB", "policy", "load", "-",
                stdin=json.dumps({"kind": "List", "items": noise(1000)}))
    rig.power_off(n3)
    load_policies([n2], [DB_ONLY, *noise(800)])
    boot(rig, n3)
    must_protect(n3, "a")
    n4 = rig.add_node(4)
    rig.start_agent(n4, rig.flags)
    n4.agent.wait_ready()
    must_protect(n4, "a")
    rig.power_off(n4)
    n3.run("weftctl", "forget", "n4", "--yes")
    load_policies([n3], [])
    step("policies near the limit reach a node that was off, and a new one")


def check_going_back(rig, n1, n2, n3):
    rig.power_off(n3)
    # n3 is off, so this fails on a kernel with WireGuard, too.
    refused = n2.run("weftctl", "set", "encrypt", "all", check=False, timeout_s=90)
    assert refused.returncode and "cannot encrypt" in refused.stderr, str(refused)
    wait_rule([n1, n2], "off")
    n2.run("weftctl", "set", "encrypt", "prefer")
    load_policies([n2], [DB_ONLY])
    wait_rule([n1, n2], "prefer")
    rig.power_off(n1)
    began = time.monotonic()
    must_refuse(n2, "leader move --force", "leader", "move")
    assert time.monotonic() - began < 10, "the refusal is late"
    rig.power_off(n2)
    boot(rig, n3)
    n3.run("weftctl", "leader", "move", "--force")
    wait_rule([n3], "off")
    os.remove(f"{n2.directory}/var-lib/weft/ledger-backup")
    boot(rig, n2)
    wait_all([n2, n3], leader="n3")
    wait_rule([n2, n3], "prefer")
    assert "rule is 'off'" not in n2.agent.log_text(last_start_only=True), (
        "n2 has lowered its rule for a while")
    must_protect(n2, "b")
    assert "has lost the last policies" in str(n2.agent.status()["warnings"]), "no warning"
    step("a forced term on an old ledger lowers nothing")
    n2.run("weftctl", "set", "encrypt", "off")
    boot(rig, n1)
    wait_rule([n1, n2, n3], "off")
    step("the verb lowers the rule, also for a node that was off")


def test_admin():
    with Cluster(3, ("--range", "10.32.0.0/16")) as rig:
        n1, n2, n3 = rig.nodes
        check_verbs(n1, n2, n3)
        check_policies(rig, n2, n3)
        check_going_back(rig, n1, n2, n3)
