# SPDX-License-Identifier: Apache-2.0
"""A cluster whose ledger is in etcd loses members of etcd, all of etcd, and its leader. After each
fault a new node joins, which needs a write."""

import pytest

from wefttest import Cluster, addresses, wait_until
from wefttest.etcd import MEMBERS, Etcd, move_to_etcd, names_etcd
from wefttest.layout import CONF
from wefttest.ledger import wait_leader

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.cores(0.25)]

LEASE = "/weft/weft/lease"


@pytest.fixture(scope="module")
def cluster():
    with Cluster(3, managers=True) as made:
        yield made


@pytest.fixture(scope="module")
def etcd(cluster):
    etcd = Etcd(cluster)
    for node in cluster.nodes:
        node.add_pod("first")
        etcd.start_node(node)
    move_to_etcd(cluster.nodes[0])
    etcd.save()
    return etcd


def living(cluster):
    return [node for node in cluster.nodes if node.agent.alive]


def join_new_node(cluster, etcd):
    node = cluster.add_node(len(cluster.nodes) + 1)
    etcd.start_node(node)
    node.agent.wait_ready()
    node.add_pod("first")


def test_ordinary_node_needs_no_access_to_etcd(cluster, etcd):
    n1, ordinary = cluster.nodes[0], cluster.add_node(4)
    ordinary.install(f"WEFT_NODE_IP={ordinary.address}")
    ordinary.enrol(*n1.invitation())
    assert "WEFT_STORE" not in ordinary.run("cat", CONF)
    ordinary.add_pod("first")
    addresses.assert_working(cluster.nodes)


def test_member_of_etcd_is_killed(cluster, etcd):
    etcd.kill("e1")
    join_new_node(cluster, etcd)


def test_member_is_replaced_and_another_cut_off(cluster, etcd):
    etcd.replace("e1")
    cluster.underlay.ip("link set e2 nomaster")
    join_new_node(cluster, etcd)
    cluster.underlay.ip("link set e2 master lan")
    wait_leader(cluster.nodes, leader="n1", term=2, store="etcd")


def test_pods_start_while_etcd_is_down(cluster, etcd):
    n1, n2, *_ = cluster.nodes
    for name in MEMBERS:
        etcd.kill(name)
    n1.agent.wait_status(names_etcd, "a warning about etcd")
    n2.add_pod("meanwhile")


def test_etcd_is_restored_from_an_old_snapshot(cluster, etcd):
    etcd.restore()
    join_new_node(cluster, etcd)
    cluster.nodes[0].agent.wait_log("etcd was rolled back")


def test_keys_are_deleted(cluster, etcd):
    etcd.ctl("del", "--prefix", "/")
    join_new_node(cluster, etcd)


def test_lost_leader_is_replaced(cluster, etcd):
    """The worst moment is just after a renewal. A member of etcd dies with the machine."""
    old = cluster.nodes[1].weftctl_json("leader")
    lease = etcd.ctl("get", f"{LEASE}/revision")
    wait_until(lambda: etcd.ctl("get", f"{LEASE}/revision") != lease, 60, "a renewal")
    cluster.power_off(next(node for node in cluster.nodes if node.name == old["leader"]))
    cluster.underlay.ip("link set e1 nomaster")
    living(cluster)[0].agent.wait_status(lambda new: new["term"] > old["term"], "the next leader",
                                         "leader")
    join_new_node(cluster, etcd)
    addresses.assert_working(living(cluster))
    cluster.underlay.ip("link set e1 master lan")


def test_leader_notices_a_stolen_lease(cluster, etcd):
    """It can do so only if etcd compares the revision."""
    def is_noticed():
        etcd.ctl("put", f"{LEASE}/head", "thief")
        etcd.ctl("put", f"{LEASE}/revision", "stolen")
        return any("thief" in message for node in cluster.nodes
                   for message in node.agent.messages("warn"))
    wait_until(is_noticed, 60, "the leader to give way", poll_s=1)


def test_two_nodes_return_from_a_power_cut(cluster, etcd):
    """The holder of the lease does not come back."""
    nodes = living(cluster)
    for node in nodes:
        cluster.power_off(node)
    for node in nodes[:2]:
        cluster.power_on(node)
        etcd.start_node(node)
    join_new_node(cluster, etcd)


def test_no_log_speaks_of_kubernetes(cluster):
    for node in cluster.nodes:
        for word in ("ConfigMap", "API server", "Kubernetes", "weft-kube"):
            assert word not in node.agent.log_text()
