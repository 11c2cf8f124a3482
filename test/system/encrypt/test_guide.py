# SPDX-License-Identifier: Apache-2.0
"""Types docs/guides/encryption.md on Debian's kernel. Then status, peers, doctor, trace,
/metrics and a network policy must see through WireGuard. `systemctl` is doctors.py's fake."""

import pytest

from wefttest import Cluster, doctors
from wefttest.firewalls import temporary_chain
from wefttest.install.blocks import ENCRYPTION, Manual
from wefttest.metrics import scrape
from wefttest.policies import load_policies, policy
from wefttest.tracing import assert_dropped_at, trace
from wefttest.traffic import ask, start_server, stop
from wefttest.vm import encrypted
from wefttest.vm.encrypted import WAIT_S, wait_pairs

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(900),
              pytest.mark.kernel("wireguard")]

BULK = 1 << 20


@pytest.fixture(scope="module")
def cluster():
    encrypted.skip_without_wg()
    with Cluster(3, start=False) as made:
        doctors.start_all(made, METRICS_ADDRESS="0.0.0.0:6786")
        yield made


@pytest.fixture(scope="module")
def pods(cluster):
    n1, n2, _ = cluster.nodes
    made = n1.add_pod("web", app="web"), n2.add_pod("db", app="db")
    cluster.wait_connected(WAIT_S)
    return made


def shown(node, *words):
    """In one line, whatever the exit code."""
    return " ".join(node.weftctl(*words, check=False).stdout.split())


def trace_flow(node, pods, verdict):
    web, db = pods
    return trace(node, [web.address, db.address], verdict, (web, db.address))


@pytest.mark.usefixtures("pods")
def test_commands_of_the_guide_encrypt_all_pairs(cluster):
    n1, _, n3 = cluster.nodes
    doctors.run_command(n1, Manual().take(ENCRYPTION, "weftctl set encrypt"))
    assert encrypted.pairs(n1) == {"encrypted": 2}, "'status --wait' has returned too early"
    wait_pairs(n3, encrypted=2)
    assert "encrypted with 2 of 2 other nodes" in shown(n3, "status"), "the guide quotes this"
    assert shown(n3, "peers").count(" encrypted") == 2


def test_doctor_is_content_with_threaded_napi(cluster):
    for node in cluster.nodes:  # Newer kernels switch it on by themselves.
        for hint in doctors.troubles(node):
            if "threaded NAPI" in hint["what"]:
                node.run("mount", "-o", "remount,rw", "/sys")
                doctors.run_command(node, hint["command"])
    doctors.wait_healthy(cluster.nodes[0])


def test_new_public_key_is_shown_and_the_private_key_is_not(cluster):
    n1, n2, _ = cluster.nodes
    old = n1.agent.status()["encryption"]["key"]
    n1.run("sh", "-c", Manual().take(ENCRYPTION, "weftctl rotate-key"), timeout_s=300)
    new, private = encrypted.public_key(n1), n1.run("wg", "show", "weft-wg", "private-key")
    assert n1.agent.status()["encryption"]["key"] == new != old
    assert [peer["wireguard_key"] for peer in n2.agent.status("peers")["peers"]
            if peer["name"] == n1.name] == [new]
    bundle = n1.run("weftctl", "doctor", "--bundle", "-", check=False).stdout
    assert new in bundle
    assert private[4:40] not in bundle + n1.agent.log_text()


def test_metrics_count_what_wireguard_carries(cluster, pods):
    web, db = pods
    sent = "weft_wireguard_bytes_total{direction=out}"
    before = scrape(cluster, web.node)
    server = start_server(db, "tcp", "db", 80)
    ask(web, db.address, 80, BULK)
    stop(server)
    assert before["weft_encryption_pairs{state=encrypted}"] == 2
    assert scrape(cluster, web.node)[sent] >= before[sent] + BULK


def test_policy_refuses_what_wireguard_carries(cluster, pods):
    web, db = pods
    load_policies(cluster.nodes, [policy("closed", {"app": "db"}, ingress=[])])
    assert_dropped_at(trace_flow(web.node, pods, "dropped"), db.node, "rig/closed")
    assert "refused" in shown(db.node, "policy", "explain", web.address, db.address, "53")
    assert db.node.agent.status("policy")["refused_packets"]
    load_policies(cluster.nodes, [])


def test_trace_follows_a_packet_through_wireguard(cluster, pods):
    hops = " | ".join(hop["text"] for hop in trace_flow(cluster.nodes[2], pods, "arrives")["hops"])
    for words in ("leaves by weft-wg", "udp/6786", "enters by weft-wg"):
        assert words in hops


def test_trace_names_the_port_that_the_network_drops(cluster, pods):
    _, n2, n3 = cluster.nodes
    cluster.underlay.nft("table bridge cloud { chain acl { type filter hook forward priority 0; "
                         "udp dport 6786 drop; }; }")
    assert_dropped_at(trace_flow(n3, pods, "dropped"), n2, "UDP 6786")
    cluster.underlay.nft("delete table bridge cloud")


def test_firewall_that_drops_the_port_is_named_and_the_hint_works(cluster, pods):
    n1, n2, _ = cluster.nodes
    with temporary_chain(n2, "input", "udp dport { 6785, 6786 } drop"):
        report = trace_flow(n1, pods, "dropped")
        assert_dropped_at(report, n2, "inet fw gate")
        assert "dport 6786 accept" in report["next"]
        n2.agent.wait_status(lambda status: "UDP 6786" in str(status["faults"]),
                             "a fault that names WireGuard's port")
        hint, = [found for found in doctors.troubles(n2) if " drops UDP " in found["what"]]
        assert "UDP 6786" in hint["what"]
        doctors.run_command(n2, hint["command"])
        trace_flow(n1, pods, "arrives")
        doctors.wait_healthy(n2, seconds=2 * WAIT_S)


def test_only_pairs_of_a_stricter_node_stay_encrypted(cluster):
    n1, n2, n3 = cluster.nodes
    doctors.configure(cluster, n1, ENCRYPT="all")
    doctors.restart(n1)
    cluster.nodes[0].weftctl("set", "encrypt", "auto")
    for node in (n2, n3):
        wait_pairs(node, encrypted=1, plain=1)
    assert encrypted.pairs(n1) == {"encrypted": 2}
    assert n1.agent.status()["mtu"] == 1440
