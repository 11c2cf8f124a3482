# SPDX-License-Identifier: Apache-2.0
"""The tests of a file share a cluster. They work on `node`, and watch from the pod `far`."""

import pytest

from wefttest import Cluster


@pytest.fixture(scope="module")
def cluster():
    with Cluster(2) as made:
        made.wait_connected()
        yield made


@pytest.fixture(scope="module")
def node(cluster):
    return cluster.nodes[0]


@pytest.fixture(scope="module")
def far(cluster):
    return cluster.nodes[1].pod("far").attach()


@pytest.fixture
def pod(node):
    """A namespace on `node` that is not attached yet. It is removed after the test."""
    made = node.pod("new")
    yield made
    made.remove()
