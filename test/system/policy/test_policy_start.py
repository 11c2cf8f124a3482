# SPDX-License-Identifier: Apache-2.0
"""A new pod is closed from its first instant, and its first allowed connection works. Agents that
are killed and started lose no allowed packet, and let no refused one through."""

import select
import socket

import pytest

from wefttest import Cluster, step, traffic, wait_until
from wefttest.agent import stopped
from wefttest.pod import cni_config
from wefttest.policies import load_policies, pods, policy, rule
from wefttest.shared.policy_policy_start import must_be_silent
from wefttest.traffic import Dial, Hammer

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25), pytest.mark.time_limit(400)]

PODS = 30
POLICIES = [policy("db", {"app": "db"}, [rule([pods(app="web"), pods(app="mute")])]),
            policy("mute", {"app": "mute"}, None, [])]


def must_get_first_syn_through(pod, db):
    with Dial(pod, db).start() as sock:
        wait_until(lambda: select.select([], [sock], [], 0.01)[1], 10, pod.name)
        assert sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) == 0, "its error"
        info = sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 104)
        assert info[100:104] == bytes(4), f"tcpi_total_retrans of {pod.name}"


def check_first_instant(nodes, db):
    """The pods are on the server's node and on another in turn. An ADD sends the slice, and does
    not wait for its readers (policy.md 5). So the pod's agent is stopped after its answer, and the
    server's agent gets one turn, which a busy machine may give it late."""
    with traffic.listen(db, False, "tcp", 80), traffic.listen(db, False, "udp", 80) as server:
        for number in range(PODS):
            node = nodes[number % 2]
            pod = node.pod(f"web{number}")
            assert pod.cni("ADD", cni_config(app="web"))[0] == 0, "ADD"
            with stopped(node.agent):
                if node is not db.node:
                    db.node.agent.status()
                must_get_first_syn_through(pod, db)
            for app in ("stranger", "mute"):
                pod = node.pod(f"{app}{number}")
                with Hammer(pod, db.address, 80) as hammer:
                    assert pod.cni("ADD", cni_config(app=app))[0] == 0, "ADD"
                    hammer.wait_more(5)
        must_be_silent(server, "from new pods")
    step(f"{PODS} new pods got through with their first SYN; {2 * PODS} others never")


def check_new_server(node, client):
    """It is the first isolated pod of its node."""
    pod, address = node.pod("new-db"), "10.32.9.9"
    with traffic.listen(pod, False, "udp", 80) as server, Hammer(client, address, 80) as hammer:
        pod.attach({**cni_config(app="db"), "runtimeConfig": {"ips": [address]}})
        traffic.wait_open(Dial(node, pod))
        hammer.wait_more(50)
        must_be_silent(server, "to a new pod")
    step("a new pod hears nothing from a stranger who sends all the time")


def handles(node):
    return sorted((kind, body["handle"]) for item in node.weft_table()[1:]
                  for kind, body in item.items() if "gress" in str(body) or "selected" in str(body))


def check_kills(nodes, db, web, stranger):
    n1, n2 = nodes
    before = handles(n1)
    with traffic.Stream(web, db) as stream, traffic.listen(db, False, "udp", 80) as server, \
            Hammer(stranger, db.address, 80):
        for killed, started in (([n1], [n1]), ([n2], [n2]), (nodes, [n1]), ([], [n2])):
            for node in killed:
                node.agent.kill()
            stream.wait_more(200)
            for node in started:
                node.agent.start()
                node.agent.wait_ready()
            stream.wait_more(500)
            if started == [n1]:
                late = n1.add_pod(f"mute-{len(killed)}", app="mute")
                traffic.assert_verdicts([Dial(n1, late)], [Dial(late, db)], "of a pod after a restart")
                late.remove()
        result = stream.end()
        assert result["lost"] == 0, f"lost of {result['sent']}"
        must_be_silent(server, "during restarts")
    assert set(handles(n1)) <= set(before), "a restart has written chains or sets anew"
    step(f"kill -9 of one agent and of both: none of {result['sent']} lost, none let through")


def test_policy_start():
    with Cluster(2) as cluster:
        n1, n2 = nodes = cluster.nodes
        load_policies(nodes, POLICIES)
        db, web = n1.add_pod("db", app="db"), n2.add_pod("web", app="web")
        stranger = n2.add_pod("stranger", app="stranger")
        cluster.wait_connected()
        traffic.wait_open(Dial(web, db))
        check_new_server(n2, stranger)
        check_kills(nodes, db, web, stranger)
        check_first_instant(nodes, db)
