#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=trace time=300 needs=root
"""`weftctl trace` follows a packet through the kernels of both nodes, names the rule or policy
that drops it with a hint that works, and leaves nothing behind (protocol.md 2.15)."""

import contextlib
import json
import os
import signal
import socket
import subprocess

import rigroot  # noqa: F401 - test/rig's modules
import check
import talk
from check import must, must_equal, step
from node import CONFINE
from policy_objects import pods, policy, port, rule
from space import NotYet, wait_until

CODES = {"arrives": 0, "unknown": 1, "dropped": 3}
PATIENCE_S = 60
SERVICE = "198.51.100.7"
TCP_IN_TUNNEL = "udp dport 6785 @th,312,8 6 drop"
HOSTILE = "no \x1b[2J\x9b entry " + "x" * 90


def begin(node, *words):
    return node.popen("weftctl", "trace", *words, text=True, stdout=subprocess.PIPE,
                      stderr=subprocess.PIPE)


def run_once(node, words, traffic):
    """`traffic` is a pod, an address and perhaps a port. Each datagram begins a flow."""
    with begin(node, *words, *["--watch"] * bool(traffic)) as process:
        def is_over():
            if traffic:
                with talk.new_socket(traffic[0], ":" in traffic[1], socket.SOCK_DGRAM) as sock:
                    sock.sendto(b"?", (*traffic[1:], 53)[:2])
            return process.poll() is not None
        wait_until(is_over, PATIENCE_S, "weftctl trace to end")
        return process.returncode, "".join(process.communicate())


def trace(node, words, summary, traffic=None):
    """An agent that is starved for seconds is left out of a trace, which then is repeated."""
    def is_whole():
        code, text = run_once(node, [*words, "-o", "json"], traffic)
        said = json.loads(text) if text.startswith("{") else None
        if not said or "not watched" in text:
            return NotYet(text)
        must_equal(code, CODES[said["verdict"]], f"exit status for {text}")
        unseen = traffic and any("no such packet" in hop["text"] for hop in said["hops"][:2])
        unsure = said["verdict"] == "unknown" and said["summary"] != summary
        return NotYet(text) if unseen or unsure else said
    said = wait_until(is_whole, PATIENCE_S, "a trace in which all nodes take part")
    must_equal(said["summary"], summary, f"the summary of {json.dumps(said, indent=1)}")
    return said


def show(node, words, traffic):
    def is_dropped():
        code, text = run_once(node, words, traffic)
        return text if code == CODES["dropped"] else NotYet(text)
    text = wait_until(is_dropped, PATIENCE_S, "a trace for people")
    print(text, end="")
    must(all(len(line) <= 80 and line.isascii() and line.isprintable()
             for line in text.splitlines()), f"long or hostile lines: {text!r}")


def must_end(said, node, *words):
    hop = said["hops"][-1]
    must_equal((hop["node"], hop["result"], said["next_node"]), (node.name, "dropped", node.name),
               "the last hop")
    for word in words:
        must(word in f"{hop['text']} {hop['detail']}", f"{word!r} is not in {hop}")


def tables(node):
    return node.run("nft", "list", "tables")


@contextlib.contextmanager
def firewall(node, hook, rules):
    node.nft(f"table inet fw {{ chain gate {{ type filter hook {hook} priority 5; {rules}; }}; }}")
    yield
    node.nft("delete table inet fw")


def check_arrival(nodes, web, db, job):
    n1, n2, n3 = nodes
    for node in nodes:
        said = trace(node, [web.address, db.address], "arrives", (web, db.address))
        must_equal([(hop["node"], hop["result"]) for hop in said["hops"]],
                   [("n1", "ok")] * 6 + [("n2", "ok")] * 6, f"the hops that {node.name} shows")
        must(said["hops"][-2]["text"].endswith(db.host_end), f"the last hop: {said['hops']}")
    routes = [hop["text"] for hop in said["hops"] if hop["text"].startswith("route")]
    for text, words in zip(routes, (web.host_end, f"tunnel to {n2.address}", db.host_end,
                                    f"tunnel to {n1.address}"), strict=True):
        must(text.endswith(f"{words}, MTU 1450"), f"{words} is not in: {text}")
    trace(n3, ["n1", "n2", "udp/53"], "arrives", (n1, n2.overlay_address()))
    trace(n3, [web.address, job.address, "udp/53"], "arrives", (web, job.address))
    trace(n1, [web.address, "n2", "udp/53"], "arrives", (web, n2.overlay_address()))
    step("a packet arrives, whichever node asks; also on one node, and at a node")
    said = trace(n1, [web.address, n2.address], "n1 changes its addresses", (web, n2.address))
    must_equal(said["next"], f"weftctl trace {n1.address} {n2.address} udp/53", "the next command")
    n1.nft(f"""table ip nat {{ chain service {{ type nat hook prerouting priority dstnat;
                                               ip daddr {SERVICE} dnat to {db.address}; }}; }}""")
    trace(n1, [web.address, db.address], "arrives", (web, SERVICE))
    said = trace(n1, [web.address, SERVICE], "n1 changes its addresses", (web, SERVICE))
    must_equal(said["next"], f"weftctl trace {web.address} {db.address} udp/53", "for a Service")
    n1.nft(f"add rule ip nat service ip daddr {job.address} dnat to {n1.overlay_address()}")
    trace(n1, [web.address, job.address], "n1 changes its addresses", (web, job.address))
    n1.nft("delete table ip nat")
    step("a masqueraded packet is not taken for a lost one, and a Service's is found")


def check_policies(nodes, web, db):
    n1, n2, n3 = nodes
    words, traffic = [web.address, db.address, "udp/53"], (web, db.address)
    talk.load(nodes, [policy("db-only", {"app": "db"}, [rule([pods(app="web")], [port(80)])])])
    said = trace(n1, words, "refused by a policy on n2", traffic)
    must_end(said, n2, "ingress isolated by rig/db-only")
    must_equal(n2.run(*said["next"].split(), check=False).returncode, 3, said["next"])
    show(n1, words, traffic)
    talk.load(nodes, [policy("quiet", {"app": "web"}, egress=[])])
    must_end(trace(n3, words, "refused by a policy on n1", traffic), n1,
             "egress isolated by rig/quiet")
    talk.load(nodes, [])
    step("a refusal names its policy, at ingress and at egress")


def check_answers(nodes, web, job):
    talk.load(nodes, [policy("closed", {"app": "job"}, [])])
    with talk.Flows() as flows:
        flows.open(talk.Door(job, web, "udp/7"))
        code, text = run_once(web.node, [web.address, job.address, "--watch"], None)
    must_equal(code, CODES["unknown"], f"exit status if only answers flow: {text}")
    talk.load(nodes, [])
    step("answers do not show that a connection would arrive")


def follow_hint(said, node, words, traffic):
    """Runs the command as a person would, and the packet arrives."""
    must_equal(said["next_node"], node.name, f"where to run {said['next']}")
    node.run("sh", "-ec", said["next"])
    trace(traffic[0].node, words, "arrives", traffic)
    print(f"  on {node.name}: {said['next']}")


def check_firewalls(nodes, web, db):
    n1, n2, _ = nodes
    words, traffic = [web.address, db.address], (web, db.address)
    with firewall(n2, "forward", f'udp dport 53 drop comment "{HOSTILE}"'):
        said = trace(n1, words, "dropped on n2", traffic)
        must_end(said, n2, "inet fw gate", "not Weft's", 'udp dport 53 drop comment "no ?[2J')
        handle = said["hops"][-1]["text"].split("handle ")[1].split()[0]
        must(f'x" # handle {handle}' in n2.run("nft", "-a", "list", "table", "inet", "fw"),
             "the handle is another")
        show(n2, words, traffic)
    with firewall(n1, "forward", "policy drop"):
        said = trace(n1, words, "dropped on n1", traffic)
        must_end(said, n1, "the policy of chain inet fw gate")
        follow_hint(said, n1, words, traffic)
    with firewall(n1, "input", "tcp dport 81 drop"):
        said = trace(n1, [web.address, "n1", "81"], "dropped on n1")
        must_end(said, n1, "fw gate")
        must("tcp dport 81 drop" in n1.run(*said["next"].split()), "Weft needs no port 81")
        n1.run(*next(note for note in said["notes"] if "nft delete" in note).split("'")[1].split())
        must("dport 81" not in n1.run(*said["next"].split()), "the advice leaves the rule")
    step("another program's rule is named, and the policy of a forward chain is fixed")
    with firewall(n2, "input", 'udp dport 6785 reject comment "deny by default"'):
        said = trace(n1, words, "dropped on n2", traffic)
        must_end(said, n2, "inet fw gate", 'udp dport 6785 reject comment "deny by default"')
        must(said["hops"][-2]["text"].startswith("tunnel packet udp/6785"), f"{said['hops']}")
        show(n1, words, traffic)
        follow_hint(said, n2, words, traffic)
    with firewall(n1, "output", "udp dport 6785 drop"):
        follow_hint(trace(n2, words, "dropped on n1", traffic), n1, words, traffic)
    n2.nft("""table netdev wire { chain cut { type filter hook ingress device eth0 priority 0;
                                              udp dport 6785 drop; }; }""")
    said = trace(n1, words, "lost between n1 and n2", traffic)
    must_end(said, n2, f"allow UDP 6785 from {n1.address} to {n2.address}")
    must(said["next"].endswith(f" and src host {n1.address}"), f"both ways: {said['next']}")
    n2.nft("delete table netdev wire")
    step("the tunnel's port is closed inbound and outbound, and fixed; and between the machines")


def check_silence(nodes, web, db):
    n1, n2, _ = nodes
    said = trace(n2, [web.address, db.address, "81", "--watch"], "no packet was seen")
    must_equal((said["next"], said["next_node"]), ("weftctl doctor", "n1"), "the next step")
    if n2.run("iptables-legacy", "-nL", check=False).returncode == 0:
        notes = trace(n1, [web.address, db.address], "arrives")["notes"]
        must(any("n2 has iptables-legacy" in note for note in notes), f"the notes: {notes}")
    for wrong in ([web.address], [web.address, db.address, "tcp/0"], ["a", "b", "80", "c"]):
        must_equal(run_once(n1, wrong, None)[0], 2, f"exit status for {wrong}")
    step("a silent pair is said to be silent")


def check_sending(nodes, web, db, job):
    n1, n2, n3 = nodes
    pair = [web.address, db.address]
    for node, words, sender in ((n1, pair, "pod"), (n1, [*pair, "icmp"], "pod"),
                                (n1, [web.address, job.address], "pod"), (n2, pair, "node"),
                                (n3, pair, "node"), (n3, [web.address, job.address], "node")):
        said = trace(node, words, "arrives")
        must_equal((said["from"]["type"], said["from"]["node"], said["answer"]["verdict"],
                    "leaves out" in str(said["notes"])),
                   (sender, "n1", "arrives", sender == "node"), f"on {node.name}: {said}")
    must_equal(trace(n1, [*pair, "udp/53"], "arrives")["verdict"], "arrives", "without an answer")
    text = n1.run(*CONFINE, "weftctl", "trace", *pair)
    print(text, end="")
    must("n1 sent in place of the pod" in text, "without the right to enter the pod")
    step("an idle pair is traced as the pod, and elsewhere from its node")
    talk.load(nodes, [policy("db-only", {"app": "db"}, [rule([pods(app="web")])])])
    trace(n1, [job.address, db.address], "refused by a policy on n2")
    must_equal(trace(n1, pair, "arrives")["verdict"], "arrives", "as the pod")
    n3.run(*trace(n3, pair, "policies refuse the node, but not the pod")["next"].split())
    talk.load(nodes, [policy("quiet", {"app": "web"}, egress=[])])
    trace(n3, pair, "arrives, but policies refuse the pod")
    talk.load(nodes, [])
    step("the policies' verdict on the node is not taken for that on the pod")


def check_lost_answers(nodes, web, db):
    n1, n2, n3 = nodes
    pair = [web.address, db.address]
    with firewall(n2, "output", TCP_IN_TUNNEL):
        for node in n1, n3:
            said = trace(node, pair, "arrives")
            must_equal(said["verdict"], "dropped", f"the verdict of {said}")
            must_end(said["answer"], n2, "inet fw gate")
        show(n1, pair, None)
    with firewall(n1, "forward", "udp sport 7 drop"), \
            talk.new_socket(web, False, socket.SOCK_DGRAM) as client, \
            talk.new_socket(db, False, socket.SOCK_DGRAM) as server:
        server.bind(("", 7))
        with begin(n3, *pair, "--watch") as process:
            def is_over():
                client.sendto(b"?", (db.address, 7))
                server.sendto(b"!", (web.address, client.getsockname()[1]))
                return process.poll() is not None
            wait_until(is_over, PATIENCE_S, "weftctl trace to end")
            must_equal(process.returncode, 3, f"exit status for {process.communicate()}")
    with firewall(db, "input", "tcp dport 9 drop"):
        said = trace(n1, pair, "arrives")
        must_equal((said["verdict"], said["answer"]["next"], said["answer"]["next_node"]),
                   ("unknown", "weftctl doctor", "n2"), "for a mute pod")
    step("an answer that is dropped or not given fails the trace")


def check_kill(nodes, web, db, before):
    n1, n2, _ = nodes
    clients = []

    def is_killed_in_the_middle():
        if not clients or clients[-1].poll() is not None:
            clients.append(begin(n1, web.address, db.address, "--watch"))
        if "weft_trace" not in tables(n1):
            return False
        with talk.stopped(n1.agent):
            if "weft_trace" not in tables(n1):
                return False
            os.kill(n1.agent.pid, signal.SIGKILL)
        return True
    wait_until(is_killed_in_the_middle, PATIENCE_S, "a trace to run")
    n1.agent.process.wait()
    must_equal(tables(n1), before, "tables after kill -9")
    for client in clients:
        client.kill()
        client.communicate()
    wait_until(lambda: tables(n2) == before, PATIENCE_S, "n2 to remove its table")
    n1.nft("table inet weft_trace { }")  # as Linux 5.10 leaves it
    n1.agent.start()
    n1.agent.wait_listening()
    must_equal(tables(n1), before, "tables after a start")
    step("kill -9 in the middle leaves no table")


def test():
    with check.Cluster(3, flags=["--open-forward=never"]) as cluster:
        nodes = n1, n2, _ = cluster.nodes
        web, job = talk.attach(n1, "web", app="web"), talk.attach(n1, "job", app="job")
        db = talk.attach(n2, "db", app="db")
        talk.wait_open(talk.Door(web, db))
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
            must_equal(node.agent.status()["kernel"]["repaired"], 0, f"repairs on {node.name}")
        step("the tables are as before, and nothing was repaired")
        check_kill(nodes, web, db, before)


if __name__ == "__main__":
    check.main(test)
