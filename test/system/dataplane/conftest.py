# SPDX-License-Identifier: Apache-2.0
"""For the tests in which test/drivers/kernel_test.c stands in for the agent."""

import pytest

from wefttest import Cluster
from wefttest.kernel_node import KernelNode, Peer


@pytest.fixture(scope="module")
def bare_cluster():
    with Cluster(2, start=False) as made:
        yield made


@pytest.fixture(scope="module")
def peer(bare_cluster):
    return Peer(bare_cluster.nodes[1])


@pytest.fixture(scope="module")
def kernel(bare_cluster, peer):
    """n1, whose driver has not made a pass yet."""
    made = KernelNode(bare_cluster.nodes[0], bare_cluster.logs)
    made.peers = [peer]
    yield made
    made.driver.end()
