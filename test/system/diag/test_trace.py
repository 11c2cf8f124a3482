# SPDX-License-Identifier: Apache-2.0
"""`weftctl trace` follows a packet through the kernels of both nodes, names the rule or policy
that drops it with a hint that works, and leaves nothing behind (protocol.md 2.15)."""

import re

import pytest

from wefttest import Cluster, NotYet, access, wait_until
from wefttest.agent import CONFINE, stopped
from wefttest.firewalls import temporary_chain
from wefttest.policies import load_policies, pods, policy, port, rule
from wefttest.screens import masked_pods
from wefttest.tracing import (
    EXIT_CODES,
    TCP_IN_TUNNEL,
    WAIT_S,
    assert_dropped_at,
    assert_hint_works,
    start_trace,
    trace,
    trace_once,
)
from wefttest.traffic import Dial, Flows, udp_socket, wait_open

pytestmark = pytest.mark.cores(0.15)

SERVICE = "198.51.100.7"
HOSTILE = "no \x1b[2J\x9b entry " + "x" * 90
TABLES = "table inet weft\n"


@pytest.fixture(scope="module")
def nodes():
    """n1 has the pods web and job, n2 has db, and n3 has none."""
    with Cluster(3, flags=["--open-forward=off"]) as cluster:
        n1, n2, _ = cluster.nodes
        for node, name in ((n1, "web"), (n1, "job"), (n2, "db")):
            node.add_pod(name, app=name)
        wait_open(Dial(n1.pods["web"], n2.pods["db"]))
        yield cluster.nodes


@pytest.fixture
def web(nodes):
    return nodes[0].pods["web"]


@pytest.fixture
def job(nodes):
    return nodes[0].pods["job"]


@pytest.fixture
def db(nodes):
    return nodes[1].pods["db"]


@pytest.fixture
def pair(web, db):
    return [web.address, db.address]


@pytest.fixture
def traffic(web, db):
    return web, db.address


@pytest.fixture
def enforce(nodes):
    """enforce(policy) makes that the only policy, until the end of the test."""
    yield lambda one: load_policies(nodes, [one])
    load_policies(nodes, [])


def assert_drop_is_printable(node, words, traffic=None):
    def dropped():
        code, text = trace_once(node, words, traffic)
        return text if code == EXIT_CODES["dropped"] else NotYet(text)
    for line in wait_until(dropped, WAIT_S, "a trace for people").splitlines():
        assert len(line) <= 80 and line.isascii() and line.isprintable(), repr(line)


def ending(report):
    """The summary and the last hop, for a screen."""
    hop = report["hops"][-1]
    return masked_pods(f"{report['summary']}\n{hop['text']}\n{hop['detail']}")


def tables(node):
    return node.run("nft", "list", "tables")


# ---- the trace sends its own packet

@pytest.mark.parametrize(("asker", "target", "protocol", "sender"), [
    (1, "db", "tcp", "pod"), (1, "db", "icmp", "pod"), (1, "job", "tcp", "pod"),
    (2, "db", "tcp", "node"), (3, "db", "tcp", "node"), (3, "job", "tcp", "node")])
def test_idle_pair_is_traced(nodes, web, request, asker, target, protocol, sender):
    """Only the pod's own node can send as the pod. Otherwise a note says what that leaves out."""
    words = [web.address, request.getfixturevalue(target).address]
    report = trace(nodes[asker - 1], words + ["icmp"] * (protocol == "icmp"), "arrives")
    assert (report["from"]["type"], report["from"]["node"]) == (sender, "n1")
    assert report["answer"]["verdict"] == "arrives"
    assert any("--watch" in note for note in report["notes"]) == (sender == "node")


def test_route_omits_the_internal_next_hop(nodes, pair):
    texts = [hop["text"] for hop in trace(nodes[0], pair, "arrives")["hops"]]
    assert any("MTU" in text for text in texts)
    assert [text for text in texts if " 0.87." in text] == []


def test_datagram_needs_no_answer(nodes, pair):
    trace(nodes[0], [*pair, "udp/53"], "arrives")


def test_node_sends_without_the_right_to_enter_the_pod(nodes, pair):
    report = nodes[0].json(*CONFINE, "weftctl", "trace", *pair, "-o", "json")
    assert (report["from"]["type"], report["from"]["node"]) == ("node", "n1")
    assert "--watch" in nodes[0].run(*CONFINE, "weftctl", "trace", *pair, "-v")


def test_refused_node_is_not_taken_for_the_pod(nodes, job, db, pair, enforce, screen):
    n1, n2, n3 = nodes
    enforce(policy("db-only", {"app": "db"}, [rule([pods(app="web")])]))
    assert_dropped_at(trace(n1, [job.address, db.address], "dropped"), n2, "rig/db-only")
    trace(n1, pair, "arrives")
    explain = ["policy", "explain", *pair, "tcp/9"]
    screen(trace(n3, pair, "unknown", next_command=" ".join(["weftctl", *explain]))["summary"])
    n3.weftctl(*explain)


def test_allowed_node_is_not_taken_for_the_pod(nodes, pair, enforce, screen):
    enforce(policy("quiet", {"app": "web"}, egress=[]))
    explain = f"weftctl policy explain {' '.join(pair)} tcp/9"
    screen(trace(nodes[2], pair, "unknown", next_command=explain)["summary"])


# ---- answers

def test_dropped_answer_fails_the_trace(nodes, pair):
    n1, n2, n3 = nodes
    with temporary_chain(n2, "output", TCP_IN_TUNNEL):
        for node in n1, n3:
            report = trace(node, pair, "dropped")
            assert {hop["result"] for hop in report["hops"]} == {"ok"}
            assert_dropped_at(report["answer"], n2, "inet fw gate")
        assert_drop_is_printable(n1, pair)


def test_dropped_answer_fails_a_watch(nodes, web, db, pair):
    n1, _, n3 = nodes
    with (temporary_chain(n1, "forward", "udp sport 7 drop"),
          udp_socket(web, db.address) as client, udp_socket(db, web.address) as server):
        server.bind(("", 7))
        with start_trace(n3, *pair, "--watch") as process:
            def has_ended():
                client.sendto(b"?", (db.address, 7))
                server.sendto(b"!", (web.address, client.getsockname()[1]))
                return process.poll() is not None
            wait_until(has_ended, WAIT_S, "weftctl trace to end")
            assert process.returncode == EXIT_CODES["dropped"], process.communicate()


def test_mute_pod_leaves_the_verdict_open(nodes, db, pair):
    with temporary_chain(db, "input", "tcp dport 9 drop"):
        report = trace(nodes[0], pair, "unknown", next_command="weftctl doctor")
    assert {hop["result"] for hop in report["hops"]} == {"ok"}
    assert (report["answer"]["next"], report["answer"]["next_node"]) == ("weftctl doctor", "n2")


def test_answers_do_not_show_that_a_connection_would_arrive(web, job, enforce):
    enforce(policy("closed", {"app": "job"}, []))
    with Flows() as flows:
        flows.open(Dial(job, web, "udp/7"))
        code, text = trace_once(web.node, [web.address, job.address, "--watch"])
    assert code == EXIT_CODES["unknown"], text


# ---- the trace watches a pod's own packets

@pytest.mark.parametrize("asker", [1, 2, 3])
def test_each_node_shows_all_hops(nodes, web, db, pair, traffic, asker):
    n1, n2, _ = nodes
    hops = trace(nodes[asker - 1], pair, "arrives", traffic)["hops"]
    assert [(hop["node"], hop["result"]) for hop in hops] == [("n1", "ok")] * 6 + [("n2", "ok")] * 6
    assert db.host_end in hops[-2]["text"]
    routes = [hop["text"] for hop in hops if "MTU 1450" in hop["text"]]
    for text, way in zip(routes, (web.host_end, n2.address, db.host_end, n1.address), strict=True):
        assert way in text


def test_packet_arrives_on_one_node_and_at_a_node(nodes, web, job):
    n1, n2, n3 = nodes
    closed = trace(n3, ["n1", "n2", "udp/53"], "dropped", (n1, n2.overlay_address()))
    assert closed["next"] == "weftctl route add n2 --node n1"
    access.offer(n1, nodes, *closed["next"].split()[1:])
    trace(n3, ["n1", "n2", "udp/53"], "arrives", (n1, n2.overlay_address()))
    n1.weftctl("route", "remove", "n2")
    trace(n3, [web.address, job.address, "udp/53"], "arrives", (web, job.address))
    trace(n1, [web.address, "n1", "udp/7"], "arrives", (web, n1.overlay_address(), 7))


def test_masqueraded_packet_is_not_taken_for_lost(nodes, web, screen):
    n1, n2, _ = nodes
    screen(trace(n1, [web.address, n2.address], "unknown", (web, n2.address),
                 f"weftctl trace {n1.address} {n2.address} udp/53")["summary"])


def test_packet_for_a_service_is_found(nodes, web, job, db, pair):
    n1 = nodes[0]
    n1.nft(f"""table ip nat {{ chain service {{ type nat hook prerouting priority dstnat;
                                               ip daddr {SERVICE} dnat to {db.address}; }}; }}""")
    try:
        trace(n1, pair, "arrives", (web, SERVICE))
        trace(n1, [web.address, SERVICE], "unknown", (web, SERVICE),
              f"weftctl trace {web.address} {db.address} udp/53")
        n1.nft(f"add rule ip nat service ip daddr {job.address} dnat to {n1.overlay_address()}")
        trace(n1, [web.address, job.address], "unknown", (web, job.address),
              f"weftctl trace {web.address} {n1.overlay_address()} udp/53")
    finally:
        n1.nft("delete table ip nat")


def test_refusal_at_ingress_names_the_policy(nodes, pair, traffic, enforce, screen):
    n1, n2, _ = nodes
    enforce(policy("db-only", {"app": "db"}, [rule([pods(app="web")], [port(80)])]))
    report = trace(n1, [*pair, "udp/53"], "dropped", traffic)
    assert_dropped_at(report, n2, "ingress", "rig/db-only")
    screen(ending(report))
    assert n2.run(*report["next"].split(), check=False).returncode == 3
    assert_drop_is_printable(n1, [*pair, "udp/53"], traffic)


def test_refusal_at_egress_names_the_policy(nodes, pair, traffic, enforce):
    n1, _, n3 = nodes
    enforce(policy("quiet", {"app": "web"}, egress=[]))
    assert_dropped_at(trace(n3, [*pair, "udp/53"], "dropped", traffic), n1, "egress", "rig/quiet")


def test_foreign_rule_is_named_and_its_comment_is_made_safe(nodes, pair, traffic, screen):
    n1, n2, _ = nodes
    with temporary_chain(n2, "forward", f'udp dport 53 drop comment "{HOSTILE}"'):
        report = trace(n1, pair, "dropped", traffic)
        assert_dropped_at(report, n2, "inet fw gate", 'udp dport 53 drop comment "no ?[2J')
        handle = re.search(r"handle (\d+)", report["hops"][-1]["text"])[1]
        assert f'x" # handle {handle}' in n2.run("nft", "-a", "list", "table", "inet", "fw")
        screen(ending(report).replace(f"handle {handle}", "handle N"))
        assert_drop_is_printable(n2, pair, traffic)


def test_hint_opens_a_chain_whose_policy_drops(nodes, pair, traffic, screen):
    n1 = nodes[0]
    with temporary_chain(n1, "forward", "policy drop"):
        report = trace(n1, pair, "dropped", traffic)
        screen(ending(report))
        assert_hint_works(report, n1, pair, traffic)


def test_port_that_weft_does_not_need_is_not_opened(nodes, web):
    """The next command lists the rule, and a note says how to delete it."""
    n1 = nodes[0]
    with temporary_chain(n1, "input", "tcp dport 81 drop"):
        report = trace(n1, [web.address, "n1", "81"], "dropped")
        assert_dropped_at(report, n1, "fw gate")
        assert "tcp dport 81 drop" in n1.run(*report["next"].split())
        n1.run(*re.search("'(nft delete .*?)'", " ".join(report["notes"]))[1].split())
        assert "dport 81" not in n1.run(*report["next"].split())


def test_hint_opens_the_tunnel_inbound(nodes, pair, traffic):
    n1, n2, _ = nodes
    closed = 'udp dport 6785 reject comment "deny by default"'
    with temporary_chain(n2, "input", closed):
        report = trace(n1, pair, "dropped", traffic)
        assert_dropped_at(report, n2, "inet fw gate", closed)
        assert "udp/6785" in report["hops"][-2]["text"]
        assert_drop_is_printable(n1, pair, traffic)
        assert_hint_works(report, n2, pair, traffic)


def test_hint_opens_the_tunnel_outbound(nodes, pair, traffic):
    n1, n2, _ = nodes
    with temporary_chain(n1, "output", "udp dport 6785 drop"):
        assert_hint_works(trace(n2, pair, "dropped", traffic), n1, pair, traffic)


def test_loss_between_the_machines_names_port_and_addresses(nodes, pair, traffic, screen):
    n1, n2, _ = nodes
    n2.nft("""table netdev wire { chain cut { type filter hook ingress device eth0 priority 0;
                                              udp dport 6785 drop; }; }""")
    try:
        report = trace(n1, pair, "dropped", traffic)
    finally:
        n2.nft("delete table netdev wire")
    assert_dropped_at(report, n2)
    screen(f"{ending(report)}\n{report['next']}")


def test_silent_pair_is_said_to_be_silent(nodes, pair, screen):
    report = trace(nodes[1], [*pair, "81", "--watch"], "unknown", next_command="weftctl doctor")
    assert report["next_node"] == "n1"
    screen(report["summary"])


def test_note_names_legacy_tables(nodes, pair):
    n1, n2, _ = nodes
    if n2.run("iptables-legacy", "-nL", check=False).returncode:
        pytest.skip("this kernel has no iptables-legacy")
    notes = trace(n1, pair, "arrives")["notes"]
    assert any("n2" in note and "iptables-legacy-save" in note for note in notes)


@pytest.mark.parametrize("words", ["{0}", "{0} {1} tcp/0", "a b 80 c"])
def test_wrong_arguments(nodes, pair, words):
    assert trace_once(nodes[0], words.format(*pair).split())[0] == 2


# ---- what stays

def test_traces_leave_no_table_and_cause_no_repair(nodes, pair):
    trace(nodes[2], pair, "arrives")
    for node in nodes:
        wait_until(lambda node=node: tables(node) == TABLES, WAIT_S, "only Weft's own table")
        assert node.agent.status()["kernel"]["repaired"] == 0


def test_killed_agent_leaves_no_table(nodes, pair):
    n1, n2, _ = nodes
    clients = []

    def is_killed_in_the_middle():
        if not clients or clients[-1].poll() is not None:
            clients.append(start_trace(n1, *pair, "--watch"))
        if "weft_trace" not in tables(n1):
            return False
        with stopped(n1.agent):
            if "weft_trace" not in tables(n1):
                return False
            n1.agent.process.kill()
        return True
    wait_until(is_killed_in_the_middle, WAIT_S, "a trace to run")
    n1.agent.process.wait()
    assert tables(n1) == TABLES
    for client in clients:
        client.kill()
        client.communicate()
    wait_until(lambda: tables(n2) == TABLES, WAIT_S, "n2 to remove its table")
    n1.nft("table inet weft_trace { }")  # as Linux 5.10 leaves it
    n1.agent.restart(ready=False)
    assert tables(n1) == TABLES
