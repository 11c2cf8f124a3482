# SPDX-License-Identifier: Apache-2.0
"""docs/operate/managers.md, on clusters that `weftctl init` and `join` have made. The thief has
root on a node, and runs the real programs. unit/core/leader/managers.c has the forged messages."""

import shutil
from pathlib import Path

import pytest

from wefttest import Cluster, keys, wait_until
from wefttest.layout import CONF, OWN_SECRET
from wefttest.policies import load_policies, pods, policy, rule
from wefttest.screens import masked
from wefttest.traffic import Dial, assert_verdicts, wait_open

pytestmark = [pytest.mark.ci, pytest.mark.story, pytest.mark.cores(0.15)]

POLICIES = [policy("db", {"app": "db"}, ingress=[rule([pods(app="web")])])]
LAST_TERM = 1 << 24


@pytest.fixture(scope="class")
def cluster():
    """n1 is the manager, and n4 a spare machine. Each node has a pod."""
    with Cluster(4, start=False) as made:
        n1, n2, n3, _ = made.nodes
        for node in made.nodes:
            node.install()
        n1.enrol("init", n1.address)
        load_policies([n1], POLICIES)
        made.join = n1.invitation()
        for node in (n2, n3):
            node.enrol(*made.join)
        made.web1, made.db = n1.add_pod("web1", app="web"), n2.add_pod("db", app="db")
        made.web3, made.other = n3.add_pod("web3", app="web"), n3.add_pod("other")
        wait_open(Dial(made.web1, made.db), Dial(made.web3, made.db), Dial(made.web3, made.web1))
        yield made


def wait_refused(node):
    return node.agent.wait_status(lambda status: status["state"] == "refused", "the refusal")


def managers(node):
    return {peer["name"] for peer in node.weftctl_json("peers")["peers"] if peer["manager"]}


def knows(node, other):
    return other.address in node.run("sh", "-c", "bridge fdb; nft list set inet weft members")


class TestOrdinaryNode:
    @pytest.mark.parametrize("command", [
        "token", "promote n3", "forget n2 --yes", "set max-blocks 1", "leader move",
        "leader move --force", "policy apply --prune /dev/null --yes"])
    def test_thief_cannot_change_the_cluster(self, cluster, command):
        assert cluster.nodes[2].weftctl_refusal(*command.split()).endswith(" on n1\n")

    def test_its_disk_admits_no_other_machine(self, cluster):
        _, _, n3, n4 = cluster.nodes
        keys.provide(n4.state_directory)
        for path in (CONF, OWN_SECRET, "/var/lib/weft/admission"):
            shutil.copy(n3.root(path), n4.root(path))
        n4.agent.start("--conf", CONF)
        assert wait_refused(n4)["ledger_version"] == 0
        n4.agent.stop()
        n4.run("weftd", "--reset", "--conf", CONF)

    def test_forget_is_the_whole_revocation(self, cluster, screen):
        """The thief stops its agent, which would isolate its own pods."""
        n1, n2, n3, n4 = cluster.nodes
        token, = n1.weftctl_json("token", "list")["tokens"]
        assert sorted(token["nodes"]) == ["n2", "n3"]
        n3.agent.stop()
        screen(n1.weftctl("forget", "n3", "--yes").replace(token["id"], "ID"))
        wait_until(lambda: not knows(n1, n3) and not knows(n2, n3), 30, "n3's tunnels to go")
        assert_verdicts(allowed=[Dial(cluster.web1, cluster.db)],
                        refused=[Dial(cluster.web3, cluster.db), Dial(cluster.web3, cluster.web1)])
        n4.weftctl_refusal(*cluster.join)
        n3.agent.start()
        screen(wait_refused(n3)["detail"], "its status")
        n3.weftctl_refusal(*cluster.join)
        n1.agent.wait_code("well")

    def test_forgotten_machine_joins_with_a_new_token(self, cluster):
        n1, _, n3, _ = cluster.nodes
        n3.enrol(*n1.invitation())
        wait_open(Dial(cluster.web3, cluster.db))

    def test_second_manager_replaces_a_dead_one(self, cluster):
        n1, n2, n3, _ = cluster.nodes
        n3.agent.stop()
        n1.weftctl("promote", "n2")
        wait_until(lambda: managers(n2) == {"n1", "n2"}, 30, "the promotion")
        cluster.power_off(n1)
        n3.agent.restart()
        wait_open(Dial(n3.add_pod("late", app="web"), cluster.db))
        n2.weftctl("leader", "move", "--force")
        assert n2.weftctl_json("forget", "n1", "--yes")["remains"]
        wait_until(lambda: managers(n3) == {"n2"}, 30, "n3 to follow")


class TestDepartures:
    def test_node_that_has_left_needs_a_token(self, cluster):
        n1, n2, _, _ = cluster.nodes
        n1.weftctl("token", "revoke", cluster.join[-1])
        cluster.db.detach()
        n2.weftctl("leave", "--yes")
        n2.agent.restart(ready=False)
        wait_refused(n2)
        n2.enrol(*n1.invitation())

    def test_forget_revokes_the_token_of_the_last_join(self, cluster):
        n1, n2, _, _ = cluster.nodes
        last = n1.weftctl_json("token", "list")["tokens"][-1]
        assert n1.weftctl_json("forget", "n2", "--yes")["revoked"] == last["id"]
        wait_refused(n2)

    def test_forget_names_a_machine_that_was_replaced(self, cluster):
        n1, _, n3, _ = cluster.nodes
        n3.agent.stop()
        n3.run("weftd", "--reset=force", "--conf", CONF)
        n3.enrol(*n1.invitation())
        assert "n3.old-" in n1.weftctl("forget", "n3", "--yes")


def forge_term(node, term):
    """Makes the stopped agent believe that it has seen this term, so that it begins the next."""
    log = node.state_directory / "node.log"
    rest = log.read_bytes()[8:]
    while (size := int.from_bytes(rest[:4], "big") + 9) < len(rest):
        rest = rest[size:]
    at = 5 + 155  # of `confirmed_in`, with one manager and IPv4 (wire/disk/records.c)
    record = rest[:at] + (term - 1 << 32).to_bytes(8, "big") + rest[at + 8:-4]
    log.write_bytes(log.read_bytes() + record + keys.crc32c(record).to_bytes(4, "big"))
    Path(node.root("/run/weft/boot")).unlink()


class TestManager:
    def test_thief_does_its_worst(self, cluster):
        """It begins the last possible term, admits another manager, removes the policies, and
        forgets an honest node."""
        n1, n2, n3, n4 = cluster.nodes
        n1.agent.stop()
        forge_term(n1, LAST_TERM - 1)
        cluster.cut([n1])
        n1.agent.restart(ready=False)
        n1.weftctl("leader", "move", "--force")
        cluster.heal()
        n4.enrol(*n1.invitation("--manager"))
        load_policies([n1], [])
        wait_open(Dial(cluster.other, cluster.db))
        n1.weftctl("forget", "n3", "--yes")
        wait_refused(n3)
        assert n2.weftctl_json("leader")["term"] == LAST_TERM

    def test_recovery_needs_a_confirmation(self, cluster, screen):
        n2 = cluster.nodes[1]
        screen(masked(n2.weftctl("recover", check=False).stderr))
        assert not (n2.state_directory / "admission-next").exists()

    def test_one_command_on_each_node_ends_it(self, cluster):
        n1, n2, n3, n4 = cluster.nodes
        command = n2.enrol("recover", "--yes").splitlines()[-1].split()[1:]
        load_policies([n2], POLICIES)
        n3.enrol(*command)
        wait_open(Dial(cluster.web3, cluster.db))
        assert_verdicts(refused=[Dial(cluster.other, cluster.db), Dial(cluster.web1, cluster.db)])
        for node in (n2, n3):
            assert node.agent.wait_code("well")["members"] == 2
            assert managers(node) == {"n2"}
            assert n1.address not in str(node.agent.status()["targets"])
            assert not knows(node, n1) and not knows(node, n4)
            assert len(node.weftctl_json("token", "list")["tokens"]) == 1

    def test_old_manager_learns_that_it_is_out(self, cluster, screen):
        n1, n2, _, _ = cluster.nodes
        assert "another cluster" in n1.agent.wait_code("moved-on")["verdict"]
        screen(n1.weftctl_refusal(*n2.invitation()))

    def test_recovery_outlasts_a_restart(self, cluster):
        _, n2, n3, _ = cluster.nodes
        uuid = n2.agent.status()["cluster_uuid"]
        assert [node.agent.restart()["cluster_uuid"] for node in (n2, n3)] == [uuid] * 2
        wait_open(Dial(cluster.web3, cluster.db))

    def test_policies_outlast_the_loss_of_all_managers(self, cluster):
        _, n2, n3, _ = cluster.nodes
        cluster.power_off(n2)
        assert "\nkind: NetworkPolicy\n" in n3.weftctl("recover", check=False).stderr
        n3.enrol("recover", "--yes")
        db = n3.add_pod("db", app="db")
        wait_open(Dial(cluster.web3, db))
        assert_verdicts(refused=[Dial(cluster.other, db)])
