# SPDX-License-Identifier: Apache-2.0
"""`weftctl trace` follows a packet through the kernels of both nodes, names the rule or policy
that drops it with a hint that works, and leaves nothing behind (protocol.md 2.15)."""

import os
import signal
import socket

import pytest

from wefttest import Cluster, NotYet, step, wait_until
from wefttest.agent import CONFINE, stopped
from wefttest.policies import load_policies, pods, policy, port, rule
from wefttest.shared.diag_trace import (
    CODES,
    PATIENCE_S,
    TCP_IN_TUNNEL,
    begin,
    firewall,
    follow_hint,
    must_end,
    run_once,
    trace,
)
from wefttest.traffic import Dial, Flows, new_socket, wait_open

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

SERVICE = "198.51.100.7"
HOSTILE = "no \x1b[2J\x9b entry " + "x" * 90


def show(node, words, traffic):
    def is_dropped():
        code, text = run_once(node, words, traffic)
        return text if code == CODES["dropped"] else NotYet(text)
    text = wait_until(is_dropped, PATIENCE_S, "a trace for people")
    print(text, end="")
    assert all(len(line) <= 80 and line.isascii() and line.isprintable()
               for line in text.splitlines()), f"long or hostile lines: {text!r}"


def tables(node):
    return node.run("nft", "list", "tables")


def check_arrival(nodes, web, db, job):
    n1, n2, n3 = nodes
    for node in nodes:
        said = trace(node, [web.address, db.address], "arrives", (web, db.address))
        assert ([(hop["node"], hop["result"]) for hop in said["hops"]] ==
                [("n1", "ok")] * 6 + [("n2", "ok")] * 6), f"the hops that {node.name} shows"
        assert said["hops"][-2]["text"].endswith(db.host_end), f"the last hop: {said['hops']}"
    routes = [hop["text"] for hop in said["hops"] if hop["text"].startswith("route")]
    for text, words in zip(routes, (web.host_end, f"tunnel to {n2.address}", db.host_end,
                                    f"tunnel to {n1.address}"), strict=True):
        assert text.endswith(f"{words}, MTU 1450"), f"{words} is not in: {text}"
    trace(n3, ["n1", "n2", "udp/53"], "arrives", (n1, n2.overlay_address()))
    trace(n3, [web.address, job.address, "udp/53"], "arrives", (web, job.address))
    trace(n1, [web.address, "n2", "udp/53"], "arrives", (web, n2.overlay_address()))
    step("a packet arrives, whichever node asks; also on one node, and at a node")
    said = trace(n1, [web.address, n2.address], "n1 changes its addresses", (web, n2.address))
    assert said["next"] == f"weftctl trace {n1.address} {n2.address} udp/53", "the next command"
    n1.nft(f"""table ip nat {{ chain service {{ type nat hook prerouting priority dstnat;
                                               ip daddr {SERVICE} dnat to {db.address}; }}; }}""")
    trace(n1, [web.address, db.address], "arrives", (web, SERVICE))
    said = trace(n1, [web.address, SERVICE], "n1 changes its addresses", (web, SERVICE))
    assert said["next"] == f"weftctl trace {web.address} {db.address} udp/53", "for a Service"
    n1.nft(f"add rule ip nat service ip daddr {job.address} dnat to {n1.overlay_address()}")
    trace(n1, [web.address, job.address], "n1 changes its addresses", (web, job.address))
    n1.nft("delete table ip nat")
    step("a masqueraded packet is not taken for a lost one, and a Service's is found")


def check_policies(nodes, web, db):
    n1, n2, n3 = nodes
    words, traffic = [web.address, db.address, "udp/53"], (web, db.address)
    load_policies(nodes, [policy("db-only", {"app": "db"}, [rule([pods(app="web")], [port(80)])])])
    said = trace(n1, words, "refused by a policy on n2", traffic)
    must_end(said, n2, "ingress isolated by rig/db-only")
    assert n2.run(*said["next"].split(), check=False).returncode == 3, said["next"]
    show(n1, words, traffic)
    load_policies(nodes, [policy("quiet", {"app": "web"}, egress=[])])
    must_end(trace(n3, words, "refused by a policy on n1", traffic), n1,
             "egress isolated by rig/quiet")
    load_policies(nodes, [])
    step("a refusal names its policy, at ingress and at egress")


def check_answers(nodes, web, job):
    load_policies(nodes, [policy("closed", {"app": "job"}, [])])
    with Flows() as flows:
        flows.open(Dial(job, web, "udp/7"))
        code, text = run_once(web.node, [web.address, job.address, "--watch"], None)
    assert code == CODES["unknown"], f"exit status if only answers flow: {text}"
    load_policies(nodes, [])
    step("answers do not show that a connection would arrive")


def check_firewalls(nodes, web, db):
    n1, n2, _ = nodes
    words, traffic = [web.address, db.address], (web, db.address)
    with firewall(n2, "forward", f'udp dport 53 drop comment "{HOSTILE}"'):
        said = trace(n1, words, "dropped on n2", traffic)
        must_end(said, n2, "inet fw gate", "not Weft's", 'udp dport 53 drop comment "no ?[2J')
        handle = said["hops"][-1]["text"].split("handle ")[1].split()[0]
        assert f'x" # handle {handle}' in n2.run("nft", "-a", "list", "table", "inet", "fw"), (
            "the handle is another")
        show(n2, words, traffic)
    with firewall(n1, "forward", "policy drop"):
        said = trace(n1, words, "dropped on n1", traffic)
        must_end(said, n1, "the policy of chain inet fw gate")
        follow_hint(said, n1, words, traffic)
    with firewall(n1, "input", "tcp dport 81 drop"):
        said = trace(n1, [web.address, "n1", "81"], "dropped on n1")
        must_end(said, n1, "fw gate")
        assert "tcp dport 81 drop" in n1.run(*said["next"].split()), "Weft needs no port 81"
        n1.run(*next(note for note in said["notes"] if "nft delete" in note).split("'")[1].split())
        assert "dport 81" not in n1.run(*said["next"].split()), "the advice leaves the rule"
    step("another program's rule is named, and the policy of a forward chain is fixed")
    with firewall(n2, "input", 'udp dport 6785 reject comment "deny by default"'):
        said = trace(n1, words, "dropped on n2", traffic)
        must_end(said, n2, "inet fw gate", 'udp dport 6785 reject comment "deny by default"')
        assert said["hops"][-2]["text"].startswith("tunnel packet udp/6785"), f"{said['hops']}"
        show(n1, words, traffic)
        follow_hint(said, n2, words, traffic)
    with firewall(n1, "output", "udp dport 6785 drop"):
        follow_hint(trace(n2, words, "dropped on n1", traffic), n1, words, traffic)
    n2.nft("""table netdev wire { chain cut { type filter hook ingress device eth0 priority 0;
                                              udp dport 6785 drop; }; }""")
    said = trace(n1, words, "lost between n1 and n2", traffic)
    must_end(said, n2, f"allow UDP 6785 from {n1.address} to {n2.address}")
    assert said["next"].endswith(f" and src host {n1.address}"), f"both ways: {said['next']}"
    n2.nft("delete table netdev wire")
    step("the tunnel's port is closed inbound and outbound, and fixed; and between the machines")


def check_silence(nodes, web, db):
    n1, n2, _ = nodes
    said = trace(n2, [web.address, db.address, "81", "--watch"], "no packet was seen")
    assert (said["next"], said["next_node"]) == ("weftctl doctor", "n1"), "the next step"
    if n2.run("iptables-legacy", "-nL", check=False).returncode == 0:
        notes = trace(n1, [web.address, db.address], "arrives")["notes"]
        assert any("n2 has iptables-legacy" in note for note in notes), f"the notes: {notes}"
    for wrong in ([web.address], [web.address, db.address, "tcp/0"], ["a", "b", "80", "c"]):
        assert run_once(n1, wrong, None)[0] == 2, f"exit status for {wrong}"
    step("a silent pair is said to be silent")


def check_sending(nodes, web, db, job):
    n1, n2, n3 = nodes
    pair = [web.address, db.address]
    for node, words, sender in ((n1, pair, "pod"), (n1, [*pair, "icmp"], "pod"),
                                (n1, [web.address, job.address], "pod"), (n2, pair, "node"),
                                (n3, pair, "node"), (n3, [web.address, job.address], "node")):
        said = trace(node, words, "arrives")
        assert ((said["from"]["type"], said["from"]["node"], said["answer"]["verdict"],
                 "leaves out" in str(said["notes"])) ==
                (sender, "n1", "arrives", sender == "node")), f"on {node.name}: {said}"
    assert trace(n1, [*pair, "udp/53"], "arrives")["verdict"] == "arrives", "without an answer"
    text = n1.run(*CONFINE, "weftctl", "trace", *pair)
    print(text, end="")
    assert "n1 sent in place of the pod" in text, "without the right to enter the pod"
    step("an idle pair is traced as the pod, and elsewhere from its node")
    load_policies(nodes, [policy("db-only", {"app": "db"}, [rule([pods(app="web")])])])
    trace(n1, [job.address, db.address], "refused by a policy on n2")
    assert trace(n1, pair, "arrives")["verdict"] == "arrives", "as the pod"
    n3.run(*trace(n3, pair, "policies refuse the node, but not the pod")["next"].split())
    load_policies(nodes, [policy("quiet", {"app": "web"}, egress=[])])
    trace(n3, pair, "arrives, but policies refuse the pod")
    load_policies(nodes, [])
    step("the policies' verdict on the node is not taken for that on the pod")


def check_lost_answers(nodes, web, db):
    n1, n2, n3 = nodes
    pair = [web.address, db.address]
    with firewall(n2, "output", TCP_IN_TUNNEL):
        for node in n1, n3:
            said = trace(node, pair, "arrives")
            assert said["verdict"] == "dropped", f"the verdict of {said}"
            must_end(said["answer"], n2, "inet fw gate")
        show(n1, pair, None)
    with firewall(n1, "forward", "udp sport 7 drop"), \
            new_socket(web, False, socket.SOCK_DGRAM) as client, \
            new_socket(db, False, socket.SOCK_DGRAM) as server:
        server.bind(("", 7))
        with begin(n3, *pair, "--watch") as process:
            def is_over():
                client.sendto(b"?", (db.address, 7))
                server.sendto(b"!", (web.address, client.getsockname()[1]))
                return process.poll() is not None
            wait_until(is_over, PATIENCE_S, "weftctl trace to end")
            assert process.returncode == 3, f"exit status for {process.communicate()}"
    with firewall(db, "input", "tcp dport 9 drop"):
        said = trace(n1, pair, "arrives")
        assert ((said["verdict"], said["answer"]["next"], said["answer"]["next_node"]) ==
                ("unknown", "weftctl doctor", "n2")), "for a mute pod"
    step("an answer that is dropped or not given fails the trace")


def check_kill(nodes, web, db, before):
    n1, n2, _ = nodes
    clients = []

    def is_killed_in_the_middle():
        if not clients or clients[-1].poll() is not None:
            clients.append(begin(n1, web.address, db.address, "--watch"))
        if "weft_trace" not in tables(n1):
            return False
        with stopped(n1.agent):
            if "weft_trace" not in tables(n1):
                return False
            os.kill(n1.agent.pid, signal.SIGKILL)
        return True
    wait_until(is_killed_in_the_middle, PATIENCE_S, "a trace to run")
    n1.agent.process.wait()
    assert tables(n1) == before, "tables after kill -9"
    for client in clients:
        client.kill()
        client.communicate()
    wait_until(lambda: tables(n2) == before, PATIENCE_S, "n2 to remove its table")
    n1.nft("table inet weft_trace { }")  # as Linux 5.10 leaves it
    n1.agent.start()
    n1.agent.wait_listening()
    assert tables(n1) == before, "tables after a start"
    step("kill -9 in the middle leaves no table")


def test_trace():
    with Cluster(3, flags=["--open-forward=off"]) as cluster:
        nodes = n1, n2, _ = cluster.nodes
        web, job = n1.add_pod("web", app="web"), n1.add_pod("job", app="job")
        db = n2.add_pod("db", app="db")
        wait_open(Dial(web, db))
        before = tables(n1)
        check_sending(nodes, web, db, job)
        check_lost_answers(nodes, web, db)
        check_arrival(nodes, web, db, job)
        check_policies(nodes, web, db)
        check_answers(nodes, web, job)
        check_firewalls(nodes, web, db)
        check_silence(nodes, web, db)
        for node in nodes:
            wait_until(lambda node=node: tables(node) == before, PATIENCE_S, "the old tables")
            assert node.agent.status()["kernel"]["repaired"] == 0, f"repairs on {node.name}"
        step("the tables are as before, and nothing was repaired")
        check_kill(nodes, web, db, before)
