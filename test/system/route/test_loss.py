# SPDX-License-Identifier: Apache-2.0
"""A node loses some packets, then full TCP segments; then one pair is cut. Every node names each
fault, and forgets it after the fix. Host firewalls that admit no new connection from the tunnel are
no fault. The simulator has the statistics and the large clusters (test/sim/paths.c)."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from wefttest import Cluster, verdicts, wait_until
from wefttest.verdicts import TUNNEL, path_of, wait_first_fault, wait_no_fault

pytestmark = [pytest.mark.ci, pytest.mark.story, pytest.mark.cores(0.1)]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(3, start=False) as made:
        for node in made.nodes:
            verdicts.admit_only_weft(node)
        made.start_agents(["--relay=off"])
        verdicts.wait_whole(made.nodes)
        yield made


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


def only_fault(node):
    fault, = node.agent.status()["faults"]
    return fault


def test_host_firewalls_are_no_fault(cluster):
    n1, _, n3 = cluster.nodes
    assert measure(n1, n3) == "reachable"
    verdicts.assert_blamed_nobody(cluster.nodes)


def test_loss_is_measured_in_its_direction(cluster):
    n1, n2, n3 = cluster.nodes
    damage(n3, f"{TUNNEL} numgen random mod 100 < 30 drop")
    wait_first_fault(cluster.nodes, "packet-loss", "%", "n3")
    assert only_fault(n2)["node"] == "n3"
    assert measure(n1, n3) == "lossy"
    assert 15 <= path_of(n1, n3)["loss_percent"] <= 45
    assert path_of(n3, n1)["loss_percent"] == 0


def test_lost_tcp_segments_get_the_hint_for_offloads(cluster):
    n1, n2, n3 = cluster.nodes
    damage(n3, "iifname weft-vx meta l4proto tcp meta length >= 1450 drop")
    with ThreadPoolExecutor() as pool:  # this does not wait for the periodic test of TCP
        assert list(pool.map(measure, (n1, n2), (n3, n3))) == ["no tcp"] * 2
    wait_first_fault(cluster.nodes, "tcp-lost", "n1", "n2", "n3")
    assert only_fault(n2)["node"] == "n3"
    assert "ethtool -K weft-vx" in only_fault(n2)["next"]
    damage(n3)
    wait_no_fault(cluster.nodes)


def test_hint_for_a_full_cut_also_names_tcp(cluster):
    isolate(cluster, "on")
    wait_first_fault(cluster.nodes, "unreachable", "n1", "n2")
    wait_until(lambda: "TCP 6785" in str(cluster.nodes[2].agent.status()["faults"]), 60, "the hint")
    assert only_fault(cluster.nodes[2])["code"] == "unreachable"
    isolate(cluster, "off")
    wait_no_fault(cluster.nodes)
