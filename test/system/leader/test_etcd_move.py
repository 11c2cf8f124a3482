# SPDX-License-Identifier: Apache-2.0
"""The move to etcd with all its refusals, a full etcd, and the age that frees blocks."""

import re
import shutil
import time

import pytest

from wefttest import Cluster, NotYet, wait_until
from wefttest.agent import log_messages
from wefttest.etcd import CERT, FULL, GROUP, KEY, Etcd, move_to_etcd, names_etcd
from wefttest.layout import TOOLS
from wefttest.ledger import wait_leader

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.cores(0.15)]

MOVE = ("leader", "move", "store:etcd")
NO_PEERS = """table inet firewall {
    chain input { type filter hook input priority 0; tcp sport 6785 drop; tcp dport 6785 drop; }
}
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(3, managers=True) as made:
        yield made


@pytest.fixture(scope="module")
def etcd(cluster):
    """It also adds n4, which reaches etcd but no other node, and must not create a cluster."""
    etcd = Etcd(cluster)
    cluster.add_node(4).nft(NO_PEERS)
    for node in cluster.nodes:
        etcd.start_node(node)
    return etcd


def wait_move_refused(leader, *values):
    """The reason for the refusal changes a moment after its cause."""
    def is_refused():
        error = leader.weftctl_json(*MOVE, code=1)["error"]
        return all(value in error for value in values) or NotYet(error)
    wait_until(is_refused, 60, f"a refusal that names {values}", poll_s=0.5)


@pytest.mark.parametrize(("command", "code"), [
    ("weftd --store etcd:2379", 2),
    ("weftd --store https://a:1,http://b:1", 2),
    ("weftd --store http://a:1 --kube=on", 2),
    (f"weft-etcd --store=http://a:1 --tls-dir {TOOLS}", 2)])
def test_wrong_setting_is_refused(cluster, screen, command, code):
    shutil.copy(f"{cluster.build}/agent/kube/weft-etcd", cluster.tools)
    done = cluster.nodes[0].run(*command.split(), check=False)
    assert done.returncode == code
    screen("\n".join(log_messages(done.stderr)) or done.stderr)


def test_move_is_refused_while_nodes_lack_the_setting(cluster, screen):
    screen(re.sub(r"\bn\d\b", "NODE", cluster.nodes[0].weftctl_refusal(*MOVE)))


@pytest.mark.parametrize(("files", "named"), [
    pytest.param(("ca.crt", "client.crt", "none"), "/tmp/tls/client.key", id="no key"),
    pytest.param(("stranger.crt", "client.crt", "client.key"), "certificate", id="another CA"),
    pytest.param(("ca.crt", "stranger.crt", "stranger.key"), "certificate", id="another client")])
def test_status_names_wrong_credentials(cluster, etcd, files, named):
    n3 = cluster.nodes[2]
    n3.agent.stop()
    n3.run("install", "-d", "/tmp/tls")
    for name, file in zip(("ca.crt", "client.crt", "client.key"), files, strict=True):
        n3.run("ln", "-sf", f"{TOOLS}/{file}", f"/tmp/tls/{name}")
    etcd.start_helper(n3, "--tls-dir", "/tmp/tls")
    n3.agent.start()
    n3.agent.wait_status(lambda status: names_etcd(status) and named in str(status), named)


def test_weft_etcd_of_another_group_is_turned_away(cluster, etcd):
    n3 = cluster.nodes[2]
    etcd.start_helper(n3, user=GROUP + 1)
    n3.agent.wait_log("socket's group")


def test_move_is_refused_while_a_node_cannot_read_etcd(cluster, etcd):
    """No earlier step may let n3 read etcd, because a single read is proof enough."""
    wait_move_refused(cluster.nodes[0], "n3", "WEFT_STORE")


def test_client_certificate_may_come_later(cluster, etcd):
    n3 = cluster.nodes[2]
    n3.agent.stop()
    n3.run("rm", "/tmp/tls/client.crt", "/tmp/tls/client.key")
    etcd.start_helper(n3, "--tls-dir", "/tmp/tls")
    n3.agent.start()
    n3.agent.wait_status(names_etcd, "etcd to refuse a client without a certificate")
    n3.run("ln", "-s", CERT, KEY, "/tmp/tls")
    n3.agent.wait_status(lambda status: not names_etcd(status), "no warning about etcd")


def test_nothing_is_written_before_the_move(cluster, etcd):
    assert etcd.ctl("get", "--prefix", "/") == ""
    cluster.power_off(cluster.nodes.pop())


def test_move_to_a_full_etcd_is_refused(cluster, etcd):
    etcd.fill()
    wait_move_refused(cluster.nodes[0], FULL)
    wait_leader(cluster.nodes, store="file")
    etcd.make_room()


def test_move_overwrites_no_other_ledger(cluster, etcd):
    n1 = cluster.nodes[0]
    etcd.ctl("put", "/weft/weft/ledger/revision", "1")
    wait_move_refused(n1, "damaged")
    etcd.ctl("put", "/weft/weft/ledger/head", "format=1 node=far-away term=1 version=1 "
             f"cluster={'1' * 32} leader={'1' * 32} key={'1' * 64} root={'1' * 64}")
    wait_move_refused(n1, "far-away")
    etcd.ctl("del", "--prefix", "/")


def test_move_succeeds_and_can_be_repeated(cluster, etcd):
    n1 = cluster.nodes[0]
    move_to_etcd(n1)
    wait_leader(cluster.nodes, store="etcd", leader="n1")
    assert "store: etcd" in n1.weftctl(*MOVE)


def test_refused_write_stays_in_status_until_one_succeeds(cluster, etcd):
    n1, n2, _ = cluster.nodes
    n1.agent.stop()
    etcd.fill()
    n1.agent.start()
    n1.agent.wait_log(FULL)

    def n2_is_refused_too():
        assert FULL in str(n1.agent.status()), "a read has cleared the refusal"
        return FULL in n2.agent.log_text()
    wait_until(n2_is_refused_too, 90, "n2 to ask for the lease")
    etcd.make_room()
    for node in cluster.nodes:
        node.agent.wait_status(lambda status: not names_etcd(status), "no warning about etcd")


def test_node_that_is_down_for_too_long_loses_its_blocks(cluster, etcd):
    _, n2, n3 = cluster.nodes
    wait_until(lambda: n3.weftctl("set", "reclaim-after", "1m", check=False).returncode == 0, 60,
               "the new setting")
    witness, dead = (n3, n2) if n3.weftctl_json("leader")["is_leader"] else (n2, n3)
    address = dead.overlay_address()
    cluster.power_off(dead)
    begun = time.monotonic()
    witness.agent.wait_status(lambda block: block["evidence"] == "node-down", "a freed block",
                              "who", address, seconds=200)
    assert time.monotonic() - begun > 60
    cluster.power_on(dead)
    etcd.start_node(dead)
    dead.agent.wait_ready()


def test_node_without_the_setting_asks_for_it(cluster):
    n1, _, n3 = cluster.nodes
    n3.agent.stop()
    n3.start_agent([n1])
    n3.agent.wait_warning("store", "WEFT_STORE")
