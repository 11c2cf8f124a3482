# SPDX-License-Identifier: Apache-2.0
"""An agent that has lost its files keeps its pods isolated until the policies are back."""

import pytest

from wefttest import Cluster, step, traffic, wait_until
from wefttest.agent import stopped
from wefttest.policies import load_policies, pods, policy, rule
from wefttest.traffic import Dial

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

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
    db, web, job = (node.add_pod(app, app=app) for app in ("db", "web", "job"))
    allowed, refused = [Dial(web, db)], [Dial(job, db)]
    with stopped(leader.agent):
        node.agent.kill()
        node.run("sh", "-ec", command)
        node.agent.start()
        node.agent.wait_listening()
        wait_until(lambda: node.agent.count("kernel", "passes"), 30, "a pass over the kernel")
        traffic.assert_verdicts(allowed, refused, what)
        assert policy_state(node) == "holding", f"the state {what}"
    node.agent.wait_ready()
    wait_until(lambda: policy_state(node) == "enforcing", 30, "the end of the hold")
    traffic.assert_verdicts([Dial(node, db)], refused, "after the hold")
    step(f"pods keep their rules {what}")


def test_policy_lost():
    with Cluster(2) as cluster:
        leader, node = cluster.nodes
        load_policies([node], [policy("db", {"app": "db"}, [rule([pods(app="web")])])])
        for what, command in LOSSES.items():
            reboot(cluster, node)
            check_loss(leader, node, what, command)
