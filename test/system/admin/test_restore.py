# SPDX-License-Identifier: Apache-2.0
"""`weftctl ledger save` and `restore`: bad files, members with a newer ledger, and a cluster of
which only the saved file is left."""

from pathlib import Path

import pytest

from wefttest import Cluster
from wefttest.etcd import Etcd, move_to_etcd
from wefttest.layout import CONF, OWN_SECRET, SECRET
from wefttest.ledger import DB_ONLY, assert_db_only_is_enforced, wait_encrypt_rule, wait_leader
from wefttest.policies import load_policies
from wefttest.screens import masked

pytestmark = [pytest.mark.story, pytest.mark.cores(0.15)]

FILE = "/tmp/saved"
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


def begin_restore(node, content):
    """weftctl prepares the machine, and then misses systemd. So the test starts the agent."""
    node.run("cp", SECRET, OWN_SECRET)
    assert "systemd" in refusal_of(node, content)
    node.agent.start("--conf", CONF)
    node.agent.wait_listening()


class TestLedgerInFile:
    @pytest.fixture(scope="class")
    def cluster(self):
        with Cluster(2, ("--range", "10.64.0.0/16", "--encrypt=prefer")) as made:
            yield made

    @pytest.fixture(scope="class")
    def saved(self, cluster):
        """The ledger before and after a change."""
        n2 = cluster.nodes[1]
        old = save(n2)
        load_policies([n2], [DB_ONLY])
        return {"old": old, "new": save(n2), "uuid": n2.agent.status()["cluster_uuid"]}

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

    def test_file_without_the_secret_makes_no_node(self, cluster, saved, screen):
        n4 = new_machine(cluster, 4)
        screen(refusal_of(n4, saved["old"]))
        assert not n4.state_directory.exists()

    def test_new_machine_finds_the_member_that_knows_more(self, cluster, saved, screen):
        n1, *_, n4 = cluster.nodes  # No member dials the address of n4.
        cluster.power_off(n1)
        begin_restore(n4, saved["old"])
        screen(refusal_of(n4, saved["old"], "--force"))
        cluster.power_off(n4)

    def test_saved_file_alone_brings_the_cluster_back(self, cluster, saved):
        n1, n2, *_ = cluster.nodes
        cluster.power_off(n2)
        for node in (n1, n2):
            node.forget_disk()
            cluster.power_on(node)
            node.install(f"WEFT_NODE_IP={node.address}")
        begin_restore(n1, saved["new"])
        assert "--force" in refusal_of(n1, saved["new"])
        n1.weftctl(*RESTORE, "--force")
        assert n1.agent.wait_ready()["cluster_uuid"] == saved["uuid"]

    def test_restored_cluster_has_its_rules_and_blocks(self, cluster):
        n1, n2, *_ = cluster.nodes
        n2.enrol(*n1.weftctl("token").split()[1:])
        wait_encrypt_rule([n1, n2], "prefer")
        assert_db_only_is_enforced(n2)
        owners = {block["owner"] for block in n2.weftctl_json("ipam")["blocks"]}
        assert any(owner.startswith("n2.old-") for owner in owners), owners


@pytest.mark.slow
class TestLedgerInEtcd:
    @pytest.fixture(scope="class")
    def cluster(self):
        with Cluster(2) as made:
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

    def test_new_machine_finds_the_newer_ledger_in_etcd(self, cluster, etcd, saved, screen):
        for node in cluster.nodes:
            cluster.power_off(node)
        n3 = cluster.add_node(3)
        etcd.start_node(n3)
        screen(refusal_of(n3, saved["old"], "--force"))

    def test_saved_file_fills_an_empty_etcd(self, cluster, etcd, saved):
        n3 = cluster.nodes[2]
        n3.agent.stop()
        etcd.ctl("del", "--prefix", "/")
        etcd.start_node(n3)
        assert "--force" in refusal_of(n3, saved["new"])
        n3.weftctl(*RESTORE, "--force", timeout_s=150)
        assert "node=n3" in etcd.ctl("get", "/weft/weft/ledger/head")
        n3.agent.wait_ready()
        assert n3.weftctl_json("set")["reclaim-after"] == "36h"
