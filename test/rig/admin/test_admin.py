#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=admin time=200 needs=root
"""Any member changes the ledger: settings, range, policies and the leader. A ledger that goes back
lowers neither encryption nor policies."""

import json
import os
import secrets
import time

import rigroot  # noqa: F401 - test/rig's modules
import check
import talk
from check import Cluster, must, must_equal, step
from leader.test_leader import wait_all
from policy_objects import pods, policy, rule
from space import NotYet, wait_until

DB_ONLY = policy("db", {"app": "db"}, [rule([pods(app="web")])])


def must_refuse(node, words, *argv, **how):
    done = node.weftctl(*argv, check=False, **how)
    must(done.returncode and words in done.stderr, f"{argv}: {done}")
    step(done.stderr.splitlines()[-1])


def wait_rule(nodes, wanted):
    def shown():
        seen = {text for node in nodes for text in (node.agent.count("encryption", "rule"),
                                                    node.agent.status("set")["encrypt"])}
        return seen == {wanted} or NotYet(str(seen))
    wait_until(shown, 40, f"the rule {wanted} in all nodes and ledgers", poll_s=0.2)


def must_protect(node, name):
    db, web, job = (talk.attach(node, f"{app}-{name}", app=app) for app in ("db", "web", "job"))
    talk.must_judge([talk.Door(web, db)], [talk.Door(job, db)], f"on {node.name}")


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
    must_equal(n3.agent.status("set")["max-blocks"], "20", "the setting on another node")
    n3.run("weftctl", "leader", "move", "n2")
    must_equal(n3.agent.status("leader")["leader"], "n2", "the leader after the command")
    n1.run("weftctl", "leader", "move", "--force")
    must("handed over" in n2.agent.log_text(), "--force has passed over a leader that answers")
    step(n1.run("weftctl", "set"))


def check_policies(rig, n2, n3):
    def noise(count):
        return [policy(f"p{secrets.token_hex(30)}", {"app": "none"}, []) for _ in range(count)]
    must_refuse(n2, "the limit is 32 KiB", "policy", "load", "-",
                stdin=json.dumps({"kind": "List", "items": noise(1000)}))
    rig.power_off(n3)
    talk.load([n2], [DB_ONLY, *noise(800)])
    boot(rig, n3)
    must_protect(n3, "a")
    n4 = rig.add_node(4)
    rig.start_agent(n4, rig.flags)
    n4.agent.wait_ready()
    must_protect(n4, "a")
    rig.power_off(n4)
    n3.run("weftctl", "forget", "n4", "--yes")
    talk.load([n3], [])
    step("policies near the limit reach a node that was off, and a new one")


def check_going_back(rig, n1, n2, n3):
    rig.power_off(n3)
    # n3 is off, so this fails on a kernel with WireGuard, too.
    refused = n2.run("weftctl", "set", "encrypt", "all", check=False, timeout_s=90)
    must(refused.returncode and "cannot encrypt" in refused.stderr, str(refused))
    wait_rule([n1, n2], "off")
    n2.run("weftctl", "set", "encrypt", "prefer")
    talk.load([n2], [DB_ONLY])
    wait_rule([n1, n2], "prefer")
    rig.power_off(n1)
    began = time.monotonic()
    must_refuse(n2, "leader move --force", "leader", "move")
    must(time.monotonic() - began < 10, "the refusal is late")
    rig.power_off(n2)
    boot(rig, n3)
    n3.run("weftctl", "leader", "move", "--force")
    wait_rule([n3], "off")
    os.remove(f"{n2.directory}/var-lib/weft/ledger-backup")
    boot(rig, n2)
    wait_all([n2, n3], leader="n3")
    wait_rule([n2, n3], "prefer")
    must("rule is 'off'" not in n2.agent.log_text(last_start_only=True),
         "n2 has lowered its rule for a while")
    must_protect(n2, "b")
    must("has lost the last policies" in str(n2.agent.status()["warnings"]), "no warning")
    step("a forced term on an old ledger lowers nothing")
    n2.run("weftctl", "set", "encrypt", "off")
    boot(rig, n1)
    wait_rule([n1, n2, n3], "off")
    step("the verb lowers the rule, also for a node that was off")


def test():
    with Cluster(3, ("--range", "10.32.0.0/16")) as rig:
        n1, n2, n3 = rig.nodes
        check_verbs(n1, n2, n3)
        check_policies(rig, n2, n3)
        check_going_back(rig, n1, n2, n3)


if __name__ == "__main__":
    check.main(test)
