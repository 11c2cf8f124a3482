#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=policy_lost time=200 needs=root
"""An agent that has lost its files keeps its pods isolated until the policies are back."""

import rigroot  # noqa: F401 - test/rig's modules
import check
import talk
from check import Cluster, must_equal, step
from policy_objects import pods, policy, rule
from space import wait_until
from talk import Door

LOSSES = {
    "without the state directory": "rm -r /var/lib/weft",
    # The saved ledger has the policies too. In Kubernetes it has none.
    "with a damaged policy.log": "cd /var/lib/weft; rm -f ledger-backup; "
                                 "echo damage | dd of=policy.log bs=1 seek=30 conv=notrunc",
    "without the state directory and pods.log": "rm -r /var/lib/weft /run/weft/pods.log",
}


def policy_state(node):
    return node.agent.status()["policy"]["state"]


def reboot(cluster, node):
    """Afterwards only the disk says that this node has enforced policies."""
    node.agent.stop()
    cluster.power_off(node)
    cluster.power_on(node)
    node.agent.start()
    node.agent.wait_ready()


def check_loss(leader, node, what, command):
    db, web, job = (talk.attach(node, app, app=app) for app in ("db", "web", "job"))
    allowed, refused = [Door(web, db)], [Door(job, db)]
    with talk.stopped(leader.agent):
        node.agent.kill()
        node.run("sh", "-ec", command)
        node.agent.start()
        node.agent.wait_listening()
        wait_until(lambda: node.agent.count("kernel", "passes"), 30, "a pass over the kernel")
        talk.must_judge(allowed, refused, what)
        must_equal(policy_state(node), "holding", f"the state {what}")
    node.agent.wait_ready()
    wait_until(lambda: policy_state(node) == "enforcing", 30, "the end of the hold")
    talk.must_judge([Door(node, db)], refused, "after the hold")
    step(f"pods keep their rules {what}")


def test():
    with Cluster(2) as cluster:
        leader, node = cluster.nodes
        talk.load([node], [policy("db", {"app": "db"}, [rule([pods(app="web")])])])
        for what, command in LOSSES.items():
            reboot(cluster, node)
            check_loss(leader, node, what, command)


if __name__ == "__main__":
    check.main(test)
