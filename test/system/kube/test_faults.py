# SPDX-License-Identifier: Apache-2.0
"""Weft on a real cluster when things go wrong: agents killed and replaced under a stream, 60 pods
deleted and made at once, a node deleted and registered again, the API server away."""


import pytest

from wefttest import is_long, step
from wefttest.kube import faults, kubetest
from wefttest.kube.suite import Suite

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(400)]

PODS = 60
LONG = is_long()
AWAY_PACKETS = 120_000 if LONG else 10_000  # 1,000 a second


def run_steps():
    with kubetest.weft_cluster(proxy="nftables") as cluster:
        suite = Suite(cluster)
        suite.install()
        step("the workloads are ready")
        pair = suite.clients["n1"], suite.clients["n3"]
        suite.check("agents die and are replaced", faults.agents_die, cluster, *pair)
        n3 = cluster.node("n3")
        suite.check("a Node with odd contents", faults.odd_node, cluster, cluster.node("n2"))
        suite.check("a node registers again at once", faults.register_again, suite, n3)
        faults.take_node(cluster, n3)
        suite.check(f"{PODS} pods come and go", faults.churn, cluster, PODS)
        suite.check("a deleted node's pods move to the others", faults.pods_move, suite, n3,
                    LONG)
        suite.check("a node that comes back", faults.give_node_back, suite, n3)
        pair = suite.clients["n1"], suite.clients["n3"]
        suite.check("the API server is away", faults.api_away, cluster, *pair,
                    AWAY_PACKETS)
        suite.end()


def test_faults():
    kubetest.main(run_steps)
