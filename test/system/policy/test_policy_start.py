# SPDX-License-Identifier: Apache-2.0
"""A new pod is closed from its first instant, and its first allowed connection works. Agents that
are killed and started lose no allowed packet, and let no refused one through."""

import select
import socket

import pytest

from wefttest import Cluster, traffic
from wefttest.agent import stopped
from wefttest.layout import UNOWNED
from wefttest.pod import cni_config
from wefttest.policies import load_policies, pods, policy, rule
from wefttest.traffic import Dial, Hammer, assert_silent, assert_verdicts, listen

pytestmark = pytest.mark.cores(0.5)

PODS = 30
POLICIES = [policy("db", {"app": "db"}, ingress=[rule([pods(app="web"), pods(app="mute")])]),
            policy("mute", {"app": "mute"}, egress=[])]


@pytest.fixture(scope="module")
def cluster():
    """`db` is on n1. `web` and `stranger` are on n2."""
    with Cluster(2) as made:
        n1, n2 = made.nodes
        load_policies(made.nodes, POLICIES)
        db, web = n1.add_pod("db", app="db"), n2.add_pod("web", app="web")
        n2.add_pod("stranger", app="stranger")
        made.wait_connected()
        traffic.wait_open(Dial(web, db))
        yield made


@pytest.fixture
def db(cluster):
    return cluster.nodes[0].pods["db"]


def handles(node):
    return {(kind, body["handle"]) for item in node.weft_table()[1:]
            for kind, body in item.items() if "gress" in str(body) or "selected" in str(body)}


def test_new_server_hears_nothing_from_a_stranger(cluster):
    """It is the first isolated pod of its node."""
    node, address = cluster.nodes[1], UNOWNED
    pod = node.pod("new-db")
    with (listen(pod, False, "udp", 80) as server,
          Hammer(node.pods["stranger"], address, 80) as hammer):
        pod.attach({**cni_config(app="db"), "runtimeConfig": {"ips": [address]}})
        traffic.wait_open(Dial(node, pod))
        hammer.wait_more(50)
        assert_silent(server)


def test_kills_change_no_verdict(cluster, db):
    n1, n2 = cluster.nodes
    before = handles(n1)
    with (traffic.Stream(n2.pods["web"], db) as stream, listen(db, False, "udp", 80) as server,
          Hammer(n2.pods["stranger"], db.address, 80)):
        for killed, started in (([n1], n1), ([n2], n2), ([n1, n2], n1), ([], n2)):
            for node in killed:
                node.agent.kill()
            stream.wait_more(200)
            started.agent.restart()
            stream.wait_more(500)
            if started is n1:
                late = n1.add_pod("late", app="mute")
                assert_verdicts(allowed=[Dial(n1, late)], refused=[Dial(late, db)])
                late.remove()
        assert stream.end()["lost"] == 0
        assert_silent(server)
    assert handles(n1) <= before, "a restart has written chains or sets anew"


def test_first_syn_of_an_allowed_pod_gets_through(cluster, db):
    """An ADD tells the other nodes of the pod, and does not wait for them (policy.md 5). So the
    pod's agent is stopped after its answer, and the server's agent gets one turn."""
    with listen(db, False, "tcp", 80):
        for number in range(PODS):
            node = cluster.nodes[number % 2]
            pod = node.pod(f"web{number}")
            assert pod.cni("ADD", cni_config(app="web"))[0] == 0
            with stopped(node.agent):
                if node is not db.node:
                    db.node.agent.status()
                with Dial(pod, db).start() as sock:
                    assert select.select([], [sock], [], traffic.WAIT_S)[1]
                    assert sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) == 0
                    info = sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 104)
                    assert info[100:104] == bytes(4), "tcpi_total_retrans"


@pytest.mark.parametrize("app", ["stranger", "mute"], ids=["ingress", "egress"])
def test_refused_pod_never_gets_through(cluster, db, app):
    with listen(db, False, "udp", 80) as server:
        for number in range(PODS):
            pod = cluster.nodes[number % 2].pod(f"{app}{number}")
            with Hammer(pod, db.address, 80) as hammer:
                assert pod.cni("ADD", cni_config(app=app))[0] == 0
                hammer.wait_more(5)
        assert_silent(server)
