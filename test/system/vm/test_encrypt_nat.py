# SPDX-License-Identifier: Apache-2.0
"""Encryption between two nodes behind one-to-one NATs, with one inner address, and one outside."""

import pytest

from wefttest import step, traffic
from wefttest.addresses import all_answer
from wefttest.natted import Natted
from wefttest.vm import encrypted

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(1800),
              pytest.mark.kernel("wireguard")]

KEEPALIVE = {"n1": "25", "n2": "25", "n3": "off"}


def check_peers(cluster):
    for node in cluster.nodes:
        peers = [line for line in encrypted.settings(node) if len(line) == 6]
        assert (sorted((line[3], line[5]) for line in peers) ==
                [(f"{cluster.outer(other)}:6786", KEEPALIVE[node.name])
                 for other in sorted(cluster.nodes, key=cluster.outer) if other is not node]), (
            f"endpoints and keepalives of {node.name}")
        assert encrypted.pairs(node) == {"encrypted": 2}, f"the pairs of {node.name}"


def test_encrypt_nat():
    encrypted.must_have_wg()
    with Natted(3) as cluster:
        pods = cluster.attach_pods(1)
        cluster.wait_connected()
        with encrypted.lossless(pods[0], pods[1], "while encryption came on"):
            for node in cluster.nodes:
                encrypted.restart(node, "all")
            encrypted.wait_sealed(cluster.nodes, pods)
        check_peers(cluster)
        step("all pairs have moved, and the nodes behind NAT keep their mappings alive")

        inside = cluster.nodes[0]
        with encrypted.Capture(cluster.nodes[2]) as capture:
            all_answer(pods)
            traffic.assert_all_answer([(node, pod.address, pod.name) for node in cluster.nodes
                                   for pod in pods if pod.node is not node])
            step("pods and nodes reach all pods")
            old = inside.run("wg", "show", "weft-wg", "public-key").strip()
            encrypted.rotate_key(pods[0], pods[1])
            capture.must_be_empty("on the node outside")
        for node in cluster.nodes:
            assert old not in node.run("wg", "show", "all", "dump"), f"{node.name} has the old key"
        check_peers(cluster)
        step("a node behind NAT has a new key")
