# SPDX-License-Identifier: Apache-2.0
"""A new rule of the host's firewall stops flows that are in the flowtable, even if it drops only
one direction while the other keeps sending. Other flows return, and lose nothing."""

import pytest

from wefttest import Cluster, traffic
from wefttest.vm import fast

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.guest()]


@pytest.fixture(scope="module")
def pods():
    """A server, a client on its node, and a client on another."""
    with Cluster(2) as cluster:
        n1, n2 = cluster.nodes
        made = n1.add_pod("db"), n1.add_pod("near"), n2.add_pod("far")
        cluster.wait_connected(120)
        fast.wait_listed(n1)
        yield made


@pytest.fixture(scope="module")
def flows(pods):
    with traffic.Flows(rate=20) as made:
        yield made


@pytest.fixture(scope="module")
def staying(flows, pods):
    db, *clients = pods
    dials = fast.open_flows(flows, clients, db, 70)
    fast.wait_offloaded(db.node, 4)
    return dials


@pytest.mark.usefixtures("staying")
def test_commit_of_kube_proxy_leaves_the_flowtable_alone(flows, pods):
    def handle():
        return node.json("nft", "-j", "list", "flowtables")["nftables"][1]["flowtable"]["handle"]
    node = pods[0].node
    before = handle()
    node.nft("table ip kube-proxy { chain services { counter; }; }")
    flows.wait_ticks(20)
    assert handle() == before


@pytest.mark.parametrize("tool, port", [("iptables-nft", 80), ("iptables-legacy", 90)])
def test_new_rule_stops_its_flows_and_no_other(flows, pods, staying, tool, port):
    def heard_by_server():
        return [server for _, server in flows.heard(dials).values()]
    db, *clients = pods
    dials = fast.open_flows(flows, clients, db, port)
    fast.wait_offloaded(db.node, 8)
    for protocol in ("tcp", "udp"):
        db.node.run(tool, "-I", "FORWARD", "-p", protocol, "--dport", f"{port}:{port + 1}",
                    "-j", "DROP")
    fast.wait_offloaded(db.node, 4)
    before = heard_by_server()
    flows.wait_ticks(60)
    assert heard_by_server() == before
    flows.assert_none_lost(staying)


def test_ruleset_parses(pods):
    pods[0].node.run("sh", "-c", "nft list ruleset | nft -c -f -")
