# SPDX-License-Identifier: Apache-2.0
"""`weftctl init`, `token` and `join` on machines without systemd. A refusal is one sentence and
leaves nothing, a creator never creates twice, and a reset leaves the cluster."""

import secrets
from pathlib import Path

import pytest

from wefttest import Cluster, insider, is_long, traffic, wait_until
from wefttest.layout import CONF, OWN_SECRET, UNDERLAY
from wefttest.screens import masked

pytestmark = [pytest.mark.story, pytest.mark.cores(0.25)]

TOKEN_FILE = "/var/lib/token"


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


def test_init_offers_a_free_range():
    with Cluster(1, start=False) as cluster:
        node, = cluster.nodes
        node.install()
        node.ip("route add 10.42.42.0/24 dev eth1\nroute add 10.64.0.0/24 dev eth1")
        command = node.weftctl_refusal("init", node.address).partition("next: ")[2]
        node.run("sh", "-ec", command, env={"WEFT_CONF": CONF})
        node.agent.restart("--conf", CONF)
        assert node.agent.status()["range"] == "10.112.0.0/12"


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
        join, foreign = n1.invitation(), n3.invitation()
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
        pytest.param(lambda token: ["0" * 8 + token[8:]], 1, id="another start")])
    def test_wrong_token_is_refused(self, cluster, screen, damage, code):
        n1, n2, _ = cluster.nodes
        *join, token = n1.invitation()
        screen(refusal_of(n2, *join, *damage(token), code=code))

    def test_expired_token_is_refused(self, cluster, screen):
        n1, n2, _ = cluster.nodes
        *join, token = n1.invitation("--ttl", "1")
        wait_until(lambda: n1.weftctl_json("token", "list")["tokens"][-1]["state"] == "expired", 30,
                   "the token's end")
        screen(refusal_of(n2, *join, token))

    def test_revoked_token_is_refused(self, cluster):
        n1, n2, _ = cluster.nodes
        join = n1.invitation()
        n1.weftctl("token", "revoke", n1.weftctl_json("token", "list")["tokens"][-1]["id"])
        refusal_of(n2, *join)

    @pytest.mark.parametrize("forged", ["another key", "no key", "settings"])
    def test_member_cannot_forge_the_offer(self, cluster, forged):
        def edit(offer):
            key = n1.run("cat", OWN_SECRET).strip().encode()
            true, false = {
                "another key": (key, secrets.token_hex(32).encode()),
                "no key": (key, b"none".ljust(len(key), b"\0")),
                "settings": (b"VXLAN_PORT=7001", b"VXLAN_PORT=7002")}[forged]
            assert true in offer
            return offer.replace(true, false)
        n1, n2, _ = cluster.nodes
        liar, token = f"{UNDERLAY}.1", n1.invitation()[2]
        with insider.editing_offer(cluster.router, liar, n1, 7000, token, edit):
            assert "does not vouch" in refusal_of(n2, "join", f"{liar}:7000", token)

    def test_wrong_port_is_named(self, cluster, screen):
        n1, n2, _ = cluster.nodes
        screen(refusal_of(n2, "join", n1.address, n1.invitation()[2]))

    @pytest.mark.parametrize(("fault", "repair"), [
        pytest.param("hostname n1", "hostname n2", id="name in use"),
        pytest.param("ip route add 10.64.1.0/24 dev eth0", "ip route del 10.64.1.0/24", id="route"),
        pytest.param("ip link add vx up type vxlan id 1 dstport 7001", "ip link del vx", id="port"),
        pytest.param("ip link set eth0 mtu 560", "ip link set eth0 mtu 1500", id="MTU"),
        pytest.param("mount -m -t tmpfs -o size=4k,mode=700 full /var/lib/weft",
                     "umount /var/lib/weft", id="full disk")])
    def test_unfit_machine_is_refused(self, cluster, screen, fault, repair):
        n1, n2, _ = cluster.nodes
        n2.run("sh", "-ec", fault)
        sentence = refusal_of(n2, *n1.invitation())
        n2.run("sh", "-ec", repair)
        screen(sentence)

    def test_join_fetches_the_settings(self, cluster):
        n1, n2, _ = cluster.nodes
        for _ in range(400):
            traffic.is_reset(n2, n1.address, 7000)
        cluster.join = n1.invitation("--manager")
        n2.enrol(*cluster.join)
        assert "TRUSTED_NETWORK=192.0.2.0/24" in n2.run("cat", CONF)

    def test_flood_has_not_hidden_the_use_of_the_token(self, cluster):
        n1 = cluster.nodes[0]
        token = n1.weftctl_json("token", "list")["tokens"][-1]
        assert (token["nodes"], token["state"]) == (["n2"], "used up")
        events = [event["text"] for event in n1.weftctl_json("events")["events"]]
        for lines in (events, n1.agent.messages()):
            assert sum(token["id"] in line and "n2" in line for line in lines) == 2

    def test_token_for_a_manager_admits_only_one(self, cluster, screen):
        screen(refusal_of(cluster.nodes[2], *cluster.join))

    def test_any_member_accepts_a_token_while_the_leader_is_away(self, cluster):
        n1, n2, n3 = cluster.nodes
        *join, token = n2.invitation()
        n1.agent.stop()
        n3.weftctl(*join, "-", stdin=token)
        n3.agent.restart("--conf", CONF, ready=False)
        n3.agent.wait_status(lambda status: status["state"] == "attaching", "the ledger")
        n1.agent.start()
        assert n3.agent.wait_ready()["range"] == "10.64.0.0/16"

    def test_join_and_init_change_nothing_on_a_member(self, cluster):
        n1, _, n3 = cluster.nodes
        uid = n3.agent.status()["uid"]
        for argv in (n1.invitation(), ["init"]):
            assert n3.weftctl_json(*argv)["code"] == "well"
        assert (n3.agent.status()["uid"], n3.agent.status()["members"]) == (uid, 3)

    def test_third_node_advises_a_second_manager(self, cluster):
        n1, _, n3 = cluster.nodes
        assert "promote" not in n3.weftctl(*cluster.join)
        n1.weftctl("demote", "n2")
        wait_until(lambda: "weftctl promote" in n3.weftctl(*cluster.join), 30, "the advice")
        n1.weftctl("promote", "n2")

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
        n1.enrol(*n2.invitation())
        assert n1.agent.status()["cluster_uuid"] == n2.agent.status()["cluster_uuid"]


class TestWithLastingToken:
    @pytest.fixture(scope="class")
    def cluster(self):
        with Cluster(2, start=False) as made:
            n1, n2 = made.nodes
            for node in made.nodes:
                node.install()
            n1.enrol("init", n1.address)
            n2.run("tee", TOKEN_FILE, stdin=n1.invitation("--ttl", "forever")[-1])
            yield made

    def test_node_joins_and_leaves_by_a_reset(self, cluster):
        n1, n2 = cluster.nodes
        for _ in range(50 if is_long() else 3):
            n2.enrol("join", n1.address, TOKEN_FILE)
            pod = n2.add_pod("brief")
            reset(n2)
            pod.remove_netns()
            assert n1.agent.status()["members"] == 1

    def test_reset_of_the_leader_hands_the_ledger_over(self, cluster):
        """Until there is another manager, the reset is refused before it disconnects a pod."""
        n1, n2 = cluster.nodes
        n2.enrol("join", n1.address, TOKEN_FILE)
        assert "weftctl promote" in n1.weftctl_refusal("leave", "--yes")
        n1.add_pod("stays")
        n1.agent.stop()
        links = n1.weft_links()
        refused = n1.run("weftd", "--reset", "--conf", CONF, check=False)
        assert n1.weft_links() == links and refused.returncode == 3
        n1.agent.restart("--conf", CONF)
        n1.weftctl("promote", "n2")
        reset(n1)
        assert n2.agent.status()["is_leader"]
        reset(n2)

    def test_in_kubernetes_the_key_belongs_to_the_nodes_name(self, cluster):
        n2, uids = cluster.nodes[1], []
        for name in ("one", "one", "two"):
            uids.append(n2.agent.restart("--kube=on", "--name", name, ready=False)["uid"])
        n2.agent.stop()
        assert uids[0] == uids[1] != uids[2]

    def test_creator_without_its_logs_does_not_create_again(self, cluster):
        n1 = cluster.nodes[0]
        n1.enrol("init", n1.address)
        before = n1.agent.status()["cluster_uuid"]
        n1.agent.kill()
        for log in n1.state_directory.glob("*.log"):
            log.unlink()
        assert n1.agent.restart(ready=False)["cluster_uuid"] in ("", before)
        assert "creating" not in n1.agent.log_text(last_start_only=True)
