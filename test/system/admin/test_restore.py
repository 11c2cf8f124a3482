# SPDX-License-Identifier: Apache-2.0
"""`weftctl ledger save` and `restore`: bad files, members with a newer ledger, and a cluster of
which only the saved file is left."""

from pathlib import Path

import pytest

from wefttest import Cluster
from wefttest.etcd import Etcd, move_to_etcd
from wefttest.layout import CONF
from wefttest.ledger import DB_ONLY, assert_db_only_is_enforced, wait_encrypt_rule, wait_leader
from wefttest.policies import load_policies
from wefttest.screens import masked

pytestmark = [pytest.mark.story, pytest.mark.cores(0.15)]

FILE = "/tmp/saved"
LAN = "192.168.1.0/24"
RESTORE = ("ledger", "restore", FILE)


def save(node):
    node.weftctl("ledger", "save", FILE)
    return Path(node.root(FILE)).read_bytes()


def refusal_of(node, content, *options):
    Path(node.root(FILE)).write_bytes(content)
    return masked(node.weftctl_refusal(*RESTORE, *options))


def new_machine(cluster, number):
    node = cluster.add_node(number)
    node.install(f"WEFT_NODE_IP={node.address}")
    return node


def lose_copies(node):
    for name in ("leader.log", "node.log", "ledger-backup"):
        (node.state_directory / name).unlink(missing_ok=True)


class TestLedgerInFile:
    @pytest.fixture(scope="class")
    def cluster(self):
        with Cluster(2, ("--range", "10.64.0.0/16"), managers=True) as made:
            yield made

    @pytest.fixture(scope="class")
    def saved(self, cluster):
        """The ledger before and after a change."""
        n2 = cluster.nodes[1]
        old = save(n2)
        load_policies([n2], [DB_ONLY])
        for prefix, gateway in ("192.0.2.0/24", "n1"), (LAN, "n2"):
            n2.weftctl("route", "add", prefix, "via", gateway, "--namespace=shop")
        n2.weftctl("multicast", "on", "--namespace=shop")
        for host in ("n1", "n2"):
            n2.weftctl("route", "add", host, "--namespace=shop")
        n2.weftctl("set", "flows", "on")
        n2.weftctl("set", "encrypt", "all", "--force")
        return {"old": old, "new": save(n2)}

    @pytest.fixture(scope="class")
    def stranger(self, cluster):
        return new_machine(cluster, 3)

    def test_member_refuses_an_older_ledger(self, cluster, saved, screen):
        screen(refusal_of(cluster.nodes[1], saved["old"], "--force"))

    @pytest.mark.parametrize("damage", [
        pytest.param(lambda data: b"", id="empty"),
        pytest.param(lambda data: data[:-1], id="short"),
        pytest.param(lambda data: data[:99] + bytes([data[99] ^ 1]) + data[100:], id="one bit")])
    def test_damaged_file_makes_no_node(self, stranger, saved, screen, damage):
        screen(refusal_of(stranger, damage(saved["old"])))
        assert not stranger.state_directory.exists()

    def test_file_of_another_cluster_is_refused(self, cluster, stranger, screen):
        stranger.enrol("init")
        screen(refusal_of(cluster.nodes[1], save(stranger), "--force"))
        cluster.power_off(stranger)

    def test_saved_file_alone_brings_the_rules_back(self, cluster, saved):
        n1, n2, _ = cluster.nodes
        for node in (n1, n2):
            cluster.power_off(node)
            node.forget_disk()
            cluster.power_on(node)
            node.install(f"WEFT_NODE_IP={node.address}")
        Path(n1.root(FILE)).write_bytes(saved["new"])
        done = n1.weftctl("recover", FILE, "--lost", "--yes", check=False)
        assert "route add NODE --" in done.stderr, "the lost host's route is dropped without a word"
        assert "192.0.2.0/24" in done.stderr, "a route through the lost host is kept"
        n1.agent.restart("--conf", CONF, ready=False)
        wait_encrypt_rule([n1], "all")
        n1.weftctl("set", "encrypt", "auto")  # Pods must start on a kernel without WireGuard, too.
        n2.enrol(*done.stdout.splitlines()[-1].split()[1:])
        assert_db_only_is_enforced(n2)
        assert n2.agent.status()["range"] == "10.64.0.0/16"

    def test_routes_multicast_and_settings_are_back(self, cluster):
        n1 = cluster.nodes[0]
        status = n1.agent.status()
        assert [route["prefix"] for route in status["routes"]] == [LAN]
        assert [one["scope"] for one in status["multicast"]] == ["namespace/shop"]
        assert n1.weftctl_json("set")["flows"] == "on"
        host, = status["open_hosts"]
        n1.weftctl("route", "remove", host["node"])
        assert n1.agent.status()["open_hosts"] == []


@pytest.mark.slow
class TestLedgerInEtcd:
    @pytest.fixture(scope="class")
    def cluster(self):
        with Cluster(2, managers=True) as made:
            yield made

    @pytest.fixture(scope="class")
    def etcd(self, cluster):
        etcd = Etcd(cluster)
        for node in cluster.nodes:
            etcd.start_node(node)
        move_to_etcd(cluster.nodes[1])
        return etcd

    @pytest.fixture(scope="class")
    def saved(self, cluster, etcd):
        """The ledger before and after a member has changed a setting and taken the lease."""
        n2 = cluster.nodes[1]
        old = save(n2)
        n2.weftctl("set", "reclaim-after", "36h")
        n2.weftctl("leader", "move")
        wait_leader(cluster.nodes, leader="n2", store="etcd")
        return {"old": old, "new": save(n2)}

    def test_manager_finds_the_newer_ledger_in_etcd(self, cluster, etcd, saved, screen):
        n1 = cluster.nodes[0]
        for node in cluster.nodes:
            cluster.power_off(node)
        lose_copies(n1)
        cluster.power_on(n1)
        etcd.start_node(n1)
        screen(refusal_of(n1, saved["old"], "--force"))

    def test_saved_file_fills_an_empty_etcd(self, cluster, etcd, saved):
        n1 = cluster.nodes[0]
        cluster.power_off(n1)
        lose_copies(n1)
        etcd.ctl("del", "--prefix", "/")
        cluster.power_on(n1)
        etcd.start_node(n1)
        assert "--force" in refusal_of(n1, saved["new"])
        n1.weftctl(*RESTORE, "--force", timeout_s=150)
        assert "node=n1" in etcd.ctl("get", "/weft/weft/ledger/head")
        n1.agent.wait_ready()
        assert n1.weftctl_json("set")["reclaim-after"] == "36h"
