# SPDX-License-Identifier: Apache-2.0
"""A node loses some packets, then full TCP segments; then one pair is cut. Every node names each
fault, and forgets it after the fix. Host firewalls that admit no new connection from the tunnel are
no fault. The simulator has the statistics and the large clusters (test/sim/paths.c)."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest

from wefttest import Cluster, verdicts
from wefttest.verdicts import TUNNEL, assert_blamed_nobody, path_of, wait_verdict, wait_whole

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]


def damage(node, *rules):
    """The rules see what arrives, both outside and inside the tunnel."""
    node.nft("add table inet cable\nflush table inet cable\n"
             "add chain inet cable in { type filter hook prerouting priority -500; }\n" +
             "".join(f"add rule inet cable in {rule}\n" for rule in rules))


def isolate(cluster, how):
    """The switch passes nothing between its isolated ports."""
    for name in "n1", "n2":
        cluster.underlay.ip(f"link set {name} type bridge_slave isolated {how}")


def measure(node, peer):
    node.run("weftctl", "test", peer.name, check=False, timeout_s=120)
    return path_of(node, peer)["path"]


def only_fault(node, kind):
    faults = node.agent.status()["faults"]
    assert [fault["kind"] for fault in faults] == [kind], "faults"
    return json.dumps(faults[0])


def test_loss():
    with Cluster(3, start=False) as cluster:
        for node in cluster.nodes:
            verdicts.admit_only_weft(node)
        cluster.start_agents(["--relay=off"])
        n1, n2, n3 = nodes = cluster.nodes
        wait_whole(nodes)
        assert measure(n1, n3) == "reachable", "a path between two firewalls"
        assert_blamed_nobody(nodes)

        damage(n3, f"{TUNNEL} numgen random mod 100 < 30 drop")
        wait_verdict(nodes, r"\d+% of the packets from .* to n3 are lost.*", "30 % loss", 20)
        only_fault(n2, "packet-loss")
        assert (measure(n1, n3), path_of(n3, n1)["loss_percent"]) == ("lossy", 0)
        assert 15 <= path_of(n1, n3)["loss_percent"] <= 45, f"peers: {path_of(n1, n3)}"

        damage(n3, "iifname weft-vx meta l4proto tcp meta length >= 1450 drop")
        with ThreadPoolExecutor() as pool:  # this does not wait for the periodic test of TCP
            assert list(pool.map(measure, (n1, n2), (n3, n3))) == ["no tcp"] * 2
        wait_verdict(nodes, "TCP between n3 and n. and n. is lost.*", "no full segment")
        assert "ethtool -K weft-vx" in only_fault(n2, "tcp-lost"), "the hint has no command"
        damage(n3)
        wait_verdict(nodes, "", "fixed")

        isolate(cluster, "on")
        wait_verdict(nodes, "n[12] neither hears nor is heard by n[12].*", "a full cut")
        assert "TCP 6785" in only_fault(n3, "unreachable"), "the hint forgets TCP"
        isolate(cluster, "off")
        wait_verdict(nodes, "", "fixed")
