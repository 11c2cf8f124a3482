# SPDX-License-Identifier: Apache-2.0
"""Encryption between two nodes behind one-to-one NATs, with one inner address, and one outside."""

import pytest

from wefttest import traffic
from wefttest.addresses import all_answer
from wefttest.natted import Natted
from wefttest.vm import encrypted

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(900),
              pytest.mark.kernel("wireguard")]

KEEPALIVE = {"n1": "25", "n2": "25", "n3": "off"}


@pytest.fixture(scope="module")
def cluster():
    encrypted.skip_without_wg()
    with Natted(3) as made:
        yield made


@pytest.fixture(scope="module")
def pods(cluster):
    made = cluster.attach_pods(1)
    cluster.wait_connected()
    return made


def assert_endpoints_and_keepalives(cluster):
    for node in cluster.nodes:
        peers = [line for line in encrypted.settings(node) if len(line) == 6]
        assert sorted((line[3], line[5]) for line in peers) == sorted(
            (f"{cluster.outer(other)}:6786", KEEPALIVE[node.name])
            for other in cluster.nodes if other is not node)
        assert encrypted.pairs(node) == {"encrypted": 2}


def test_all_pairs_move_to_the_outer_addresses_without_loss(cluster, pods):
    with encrypted.lossless(pods[0], pods[1]):
        for node in cluster.nodes:
            encrypted.restart_with(node, "all")
        encrypted.wait_sealed(pods)
    assert_endpoints_and_keepalives(cluster)


def test_pods_and_nodes_reach_all_pods(cluster, pods):
    with encrypted.nothing_readable(cluster.nodes[2]):
        all_answer(pods)
        traffic.assert_all_answer([(node, pod.address, pod.name) for node in cluster.nodes
                                   for pod in pods if pod.node is not node])


def test_node_behind_nat_rotates_its_key(cluster, pods):
    with encrypted.nothing_readable(cluster.nodes[2]):
        old = encrypted.rotate_key(pods[0], pods[1])
    assert [node.name for node in cluster.nodes if encrypted.knows_key(node, old)] == []
    assert_endpoints_and_keepalives(cluster)
