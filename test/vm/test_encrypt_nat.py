#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=encrypt-nat time=1800 needs=root tier=long
"""Encryption between two nodes behind one-to-one NATs, with one inner address, and one outside."""

import rigpath  # noqa: F401 - test/rig's modules
import check
import encrypted
import guest
import probe
from check import must, must_equal, step
from member.test_advertise import Natted, all_answer

KEEPALIVE = {"n1": "25", "n2": "25", "n3": "off"}


def check_peers(cluster):
    for node in cluster.nodes:
        peers = [line for line in encrypted.settings(node) if len(line) == 6]
        must_equal(sorted((line[3], line[5]) for line in peers),
                   [(f"{cluster.outer(other)}:6786", KEEPALIVE[node.name])
                    for other in sorted(cluster.nodes, key=cluster.outer) if other is not node],
                   f"endpoints and keepalives of {node.name}")
        must_equal(encrypted.pairs(node), {"encrypted": 2}, f"the pairs of {node.name}")


def test():
    encrypted.must_have_wg()
    guest.need("wireguard")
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
            probe.must_all_answer([(node, pod.address, pod.name) for node in cluster.nodes
                                   for pod in pods if pod.node is not node])
            step("pods and nodes reach all pods")
            old = inside.run("wg", "show", "weft-wg", "public-key").strip()
            with encrypted.lossless(pods[0], pods[1], "while a key changed"):
                inside.run("weftctl", "rotate-key", timeout_s=2 * encrypted.WAIT_S)
                encrypted.wait_sealed(cluster.nodes, pods)
            capture.must_be_empty("on the node outside")
        for node in cluster.nodes:
            must(old not in node.run("wg", "show", "all", "dump"), f"{node.name} has the old key")
        check_peers(cluster)
        step("a node behind NAT has a new key")


if __name__ == "__main__":
    check.main(test)
