# SPDX-License-Identifier: Apache-2.0
"""An agent that has lost its files keeps its pods isolated until the policies are back."""

import pytest

from wefttest import Cluster
from wefttest.agent import stopped
from wefttest.policies import load_policies, pods, policy, rule, wait_enforcement
from wefttest.traffic import Dial, assert_verdicts

pytestmark = pytest.mark.cores(0.25)

LOSSES = {
    "state": "rm -r /var/lib/weft",
    # The saved ledger has the policies too. In Kubernetes it has none.
    "policy-log": "cd /var/lib/weft; rm -f ledger-backup; "
                  "echo damage | dd of=policy.log bs=1 seek=30 conv=notrunc",
    "state-and-pods-log": "rm -r /var/lib/weft /run/weft/pods.log",
}


@pytest.fixture(scope="module")
def cluster():
    with Cluster(2) as made:
        load_policies(made.nodes, [policy("db", {"app": "db"}, [rule([pods(app="web")])])])
        yield made


@pytest.fixture
def node(cluster):
    """It has just booted, so only its disk says that it has enforced policies."""
    node = cluster.nodes[1]
    node.agent.stop()
    cluster.power_off(node)
    cluster.power_on(node)
    node.agent.restart()
    return node


@pytest.mark.parametrize("loss", LOSSES)
def test_pods_keep_their_rules(cluster, node, loss):
    db, web, job = (node.add_pod(app, app=app) for app in ("db", "web", "job"))
    with stopped(cluster.nodes[0].agent):
        node.agent.kill()
        node.run("sh", "-ec", LOSSES[loss])
        node.agent.start()
        node.agent.wait_first_pass()
        assert_verdicts(allowed=[Dial(web, db)], refused=[Dial(job, db)])
        assert node.agent.status()["policy"]["state"] == "holding"
    node.agent.wait_ready()
    wait_enforcement(node)
    assert_verdicts(allowed=[Dial(node, db)], refused=[Dial(job, db)])
