# SPDX-License-Identifier: Apache-2.0
"""`weftctl init`, `token` and `join` on machines without systemd. A refusal is one sentence and
leaves nothing, a creator never creates twice, and a reset leaves the cluster."""

import secrets
import time
from pathlib import Path

import pytest

from wefttest import Cluster, is_long, traffic, wait_until
from wefttest.layout import CONF, OWN_SECRET
from wefttest.screens import masked

pytestmark = [pytest.mark.story, pytest.mark.cores(0.25)]


def invitation(node, *options):
    """The arguments of weftctl: "join", an address and a token."""
    return node.weftctl("token", *options).split()[1:]


def files(node):
    return {path: path.read_bytes() for path in Path(node.root("/var/lib")).rglob("*")
            if path.is_file() and path.name != "lock"}


def refusal_of(node, *argv, code=1):
    before = files(node)
    sentence = node.weftctl_refusal(*argv, code=code)
    assert sentence.count("\n") == 1
    assert files(node) == before
    return masked(sentence)


def assert_weftd_waits_for_join(node):
    done = node.run("weftd", "--conf", CONF, check=False)
    assert done.returncode == 78 and "weftctl join" in done.stderr


def reset(node):
    node.agent.stop()
    done = node.run("weftd", "--reset", "--conf", CONF, check=False)
    assert done.returncode == 0
    assert "weftctl forget" not in done.stderr, "it has not left its cluster"
    assert not node.weft_links() and not Path(node.root("/run/weft")).exists()
    assert_weftd_waits_for_join(node)


class TestWithTokens:
    @pytest.fixture(scope="class")
    def cluster(self):
        with Cluster(3, start=False) as made:
            n1, n2, n3 = made.nodes
            n1.install("WEFT_RANGE=10.64.0.0/16", "WEFT_PORT=7000", "WEFT_VXLAN_PORT=7001",
                       "WEFT_TRUSTED_NETWORK=192.0.2.0/24")
            n2.install()
            n3.install()
            yield made

    def test_init_creates_the_cluster(self, cluster):
        n1 = cluster.nodes[0]
        assert_weftd_waits_for_join(n1)
        n1.enrol("init", n1.address)
        assert "WEFT_IFACE=" in n1.run("cat", CONF), "a new DHCP lease would stop the creator"

    def test_two_clusters_do_not_mix(self, cluster, screen):
        n1, n2, n3 = cluster.nodes
        n3.enrol("init", n3.address)
        join, foreign = invitation(n1), invitation(n3)
        n3.agent.stop()  # A running agent writes files of its own.
        screen(refusal_of(n3, *join), "node")
        screen(refusal_of(n2, *join[:2], foreign[2]), "token")
        n3.agent.restart()
        reset(n3)
        n3.run("rm", OWN_SECRET)

    @pytest.mark.parametrize(("damage", "code"), [
        pytest.param(lambda token: [], 2, id="none"),
        pytest.param(lambda token: [token[:-2]], 2, id="short"),
        pytest.param(lambda token: [token[:-8] + "0" * 8], 1, id="another end"),
        pytest.param(lambda token: ["0" * 8 + token[8:]], 1, id="another start"),
        pytest.param(lambda token: [token[:16] + "f" + token[17:]], 1, id="a longer life")])
    def test_wrong_token_is_refused(self, cluster, screen, damage, code):
        n1, n2, _ = cluster.nodes
        *join, token = invitation(n1)
        screen(refusal_of(n2, *join, *damage(token), code=code))

    def test_expired_token_is_refused(self, cluster, screen):
        n1, n2, _ = cluster.nodes
        *join, token = invitation(n1, "--ttl", "1")
        wait_until(lambda: int(time.time()) > int(token[16:24], 16), 30, "the token's end")
        screen(refusal_of(n2, *join, token))

    def test_wrong_port_is_named(self, cluster, screen):
        n1, n2, _ = cluster.nodes
        screen(refusal_of(n2, "join", n1.address, invitation(n1)[2], code=4))

    @pytest.mark.parametrize(("fault", "repair"), [
        pytest.param("hostname n1", "hostname n2", id="name in use"),
        pytest.param("ip route add 10.64.1.0/24 dev eth0", "ip route del 10.64.1.0/24", id="route"),
        pytest.param("ip link add vx up type vxlan id 1 dstport 7001", "ip link del vx", id="port"),
        pytest.param("ip link set eth0 mtu 560", "ip link set eth0 mtu 1500", id="MTU"),
        pytest.param(f"umask 077; weftctl secret >{OWN_SECRET}", f"rm {OWN_SECRET}", id="secret"),
        pytest.param("mount -m -t tmpfs -o size=4k,mode=700 full /var/lib/weft",
                     "umount /var/lib/weft", id="full disk")])
    def test_unfit_machine_is_refused(self, cluster, screen, fault, repair):
        n1, n2, _ = cluster.nodes
        n2.run("sh", "-ec", fault)
        sentence = refusal_of(n2, *invitation(n1))
        n2.run("sh", "-ec", repair)
        screen(sentence)

    def test_join_fetches_the_settings(self, cluster):
        n1, n2, _ = cluster.nodes
        n2.enrol(*invitation(n1))
        assert "TRUSTED_NETWORK=192.0.2.0/24" in n2.run("cat", CONF)

    def test_any_member_accepts_a_token_while_the_leader_is_away(self, cluster):
        n1, n2, n3 = cluster.nodes
        token = invitation(n1)[2]
        n1.agent.stop()
        join = ("join", invitation(n2)[1], token)
        n3.weftctl(*join)
        n3.agent.restart("--conf", CONF, ready=False)
        n3.weftctl_refusal(*join, "--wait", "1", code=3)
        n1.agent.start()
        assert n3.agent.wait_ready()["range"] == "10.64.0.0/16"

    def test_join_and_init_change_nothing_on_a_member(self, cluster):
        n1, _, n3 = cluster.nodes
        uid = n3.agent.status()["uid"]
        for argv in (invitation(n1), ["init"]):
            assert n3.weftctl_json(*argv)["code"] == "well"
        assert (n3.agent.status()["uid"], n3.agent.status()["members"]) == (uid, 3)

    def test_creator_that_loses_its_state_creates_nothing(self, cluster):
        """A second cluster would give out the addresses of the first."""
        n1, n2, _ = cluster.nodes
        n1.weftctl("leader", "move", "n2")
        before, pods = n1.agent.status(), [node.add_pod("web") for node in (n1, n2)]
        cluster.wait_connected()
        with traffic.Stream(*pods) as stream:
            n1.agent.kill()
            n1.run("rm", "-r", "/var/lib/weft")
            n1.weftctl("init")
            after = n1.agent.restart()
            stream.assert_no_loss()
        assert (after["uid"], after["cluster_uuid"]) == (before["uid"], before["cluster_uuid"])

    def test_creator_that_loses_its_disk_joins_under_its_name(self, cluster):
        n1, n2, _ = cluster.nodes
        cluster.power_off(n1)
        n1.forget_disk()
        cluster.power_on(n1)
        assert_weftd_waits_for_join(n1)
        n1.enrol(*invitation(n2))
        assert n1.agent.status()["cluster_uuid"] == n2.agent.status()["cluster_uuid"]


class TestWithCopiedSecret:
    @pytest.fixture(scope="class")
    def cluster(self):
        with Cluster(2, start=False) as made:
            key = secrets.token_hex(32)
            for node in made.nodes:
                node.install()
                node.run("sh", "-c", f"umask 077; echo {key} >{OWN_SECRET}")
            made.nodes[0].enrol("init", made.nodes[0].address)
            yield made

    def test_node_joins_without_a_token_and_leaves_by_a_reset(self, cluster):
        n1, n2 = cluster.nodes
        for _ in range(50 if is_long() else 3):
            n2.enrol("join", n1.address)
            pod = n2.add_pod("brief")
            reset(n2)
            pod.remove_netns()
            assert n1.agent.status()["members"] == 1

    def test_reset_of_the_leader_hands_the_ledger_over(self, cluster):
        n1, n2 = cluster.nodes
        n2.enrol("join", n1.address)
        reset(n1)
        assert n2.agent.status()["is_leader"]
        reset(n2)

    def test_token_fetches_only_its_own_key(self, cluster):
        """A token of the key `none`, or of a stolen one, must not fetch the next key."""
        n1, n2 = cluster.nodes
        n2.run("rm", OWN_SECRET)
        Path(n1.root(OWN_SECRET)).write_text("none\n")
        n1.enrol("init", n1.address)
        join = invitation(n1)
        Path(n1.root(OWN_SECRET)).write_text(f"{secrets.token_hex(32)}\nnone\n")
        n1.weftctl("reload")
        n2.enrol(*join)
        assert n2.run("cat", OWN_SECRET) == "none\n"
        reset(n2)

    def test_in_kubernetes_the_key_belongs_to_the_nodes_name(self, cluster):
        n2, uids = cluster.nodes[1], []
        for name in ("one", "one", "two"):
            uids.append(n2.agent.restart("--kube=on", "--name", name, ready=False)["uid"])
            assert "WEFT_PLAIN_NODES" in n2.weftctl_refusal("token")
        n2.agent.stop()
        assert uids[0] == uids[1] != uids[2]

    def test_creator_without_its_logs_does_not_create_again(self, cluster):
        n1 = cluster.nodes[0]
        before = n1.agent.status()["cluster_uuid"]
        n1.agent.kill()
        for log in n1.state_directory.glob("*.log"):
            log.unlink()
        assert n1.agent.restart(ready=False)["cluster_uuid"] in ("", before)
        assert "creating" not in n1.agent.log_text(last_start_only=True)
