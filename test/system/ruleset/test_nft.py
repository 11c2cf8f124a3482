# SPDX-License-Identifier: Apache-2.0
"""Whatever another program does to table inet weft is repaired, logged and counted; only the
damaged part is written; and other programs' tables are neither touched nor a reason to read."""

import json
import re
import subprocess

import pytest

from wefttest import Cluster, NotYet, step, traffic, wait_until

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

T = "inet weft"
COMMITS = 1000
# After a change of a table with any other name, the agent replaces its flowtable on purpose.
THEIRS = """table ip weft { chain input { type filter hook input priority 0; counter; }; }
table inet kube-proxy {
    set ips { type ipv4_addr; elements = { 192.0.2.1 }; }
    chain services { ip daddr @ips return; }
    chain forward { type filter hook forward priority 0; jump services; }
}
"""


def objects(node):
    """Our table as {(kind, chain, name or place): (definition, handle)}, without counts."""
    found, places = {}, {}
    for item in node.weft_table():
        (kind, body), = item.items()
        if kind == "metainfo":
            continue
        chain = body.get("chain", body["name"] if kind == "chain" else None)
        places[chain] = places.get(chain, 0) + (kind == "rule")
        key = (kind, chain, places[chain] if kind == "rule" else body["name"])
        handle = body.pop("handle")
        body = {name: sorted(map(str, value)) if name == "elem" else value
                for name, value in body.items() if name not in ("packets", "bytes")}
        found[key] = (json.dumps(body, sort_keys=True), handle)
    return found


def theirs(node):
    return [node.run("nft", "-a", "-s", "list", "table", *name.split())
            for name in ("ip weft", "inet kube-proxy")]


def repairs(node):
    return node.agent.count("kernel", "repairs", "table")


def check_repair(node, command, words, written):
    """`written`: the chains whose handles may change; None: all objects' may."""
    before, counted, logged = objects(node), repairs(node), len(node.agent.log_text())
    node.nft(command)
    wait_until(lambda: repairs(node) > counted or NotYet("not counted"), 30, f"repair of {command}")
    after = objects(node)
    assert ({key: value[0] for key, value in after.items()} ==
            {key: value[0] for key, value in before.items()}), f"the table after '{command}'"
    if written is not None:
        assert {key[1] for key in after if after[key] != before[key]} - set(written) == set(), (
            f"other chains and objects that were written after '{command}'")
    said = node.agent.log_text()[logged:]
    assert re.search(f"{words}.* by another program -> ", said), f"no '{words}' in: {said}"


def first_rule(node, chain):
    text, handle = objects(node)["rule", chain, 1]
    return handle, json.loads(text)["comment"]


def check_parts(node, pod, peer):
    handle, comment = first_rule(node, "from_pods")
    check_repair(node, f'replace rule {T} from_pods handle {handle} accept comment "{comment}"',
                 "rules of chain from_pods rewritten", ["from_pods"])
    handle, _ = first_rule(node, "input")
    for command, words, written in (
            (f"delete rule {T} input handle {handle}", "of chain input changed", ["input"]),
            (f"insert rule {T} input tcp dport {{ 1, 2 }} accept", "input added", ["input"]),
            (f"add chain {T} input {{ policy drop; }}", "policy drop", ["input"]),
            (f"flush chain {T} output; delete chain {T} output", "output deleted", ["output"]),
            (f"flush chain {T} output; delete chain {T} output\n"
             f"add chain {T} output {{ type filter hook output priority 7; }}", "priority 7",
             ["output"]),
            (f"add chain {T} a; add chain {T} b; add rule {T} b jump a\n"
             f"add map {T} m {{ type ipv4_addr : verdict; elements = {{ 192.0.2.1 : jump b }}; }}\n"
             f"add quota {T} q 1 mbytes; insert rule {T} input ip saddr vmap @m", "set m added",
             ["input"]),
            (f"delete element {T} pods {{ {pod.host_end} . {pod.address} }}", pod.address, []),
            (f"flush set {T} members", f"{peer.address} deleted from set members", []),
            (f"flush set {T} forwarding_enabled", "eth0 deleted from set forwarding_enabled", []),
            (f"add element {T} members {{ 192.0.2.9 }}", "192.0.2.9 added to set members", []),
            (f"add element {T} members {{ * }}", r"\* added to set members", None),
            (f"add chain {T} {'x' * 200}", "xxx added", None),
            (f"flush table {T}\ndelete set {T} members\nadd set {T} members {{ type ether_addr; }}",
             "set members changed", None),
            (f"flush table {T}\ndelete counter {T} drop_spoofed_by_pod", "rule", None),
            (f"add table {T} {{ flags dormant; }}", "flags 1", None),
            (f"delete table {T}", "weft deleted", None)):
        check_repair(node, command, words, written)
    check_repair(node, f"flush table {T}", "rule", {key[1] for key in objects(node)} - {None})
    step("each part was repaired alone")


def check_reloads(node):
    saved = node.run("nft", "list", "ruleset")
    check_repair(node, f"flush ruleset\n{THEIRS}", "weft deleted", None)
    check_repair(node, f"flush ruleset\n{saved}", "rewritten", None)  # as nftables.service does
    check_repair(node, saved, "", None)  # without the flush, each rule is there twice
    step("reloads were repaired")


def check_commits_of_others(node):
    def reads():
        return node.agent.count("counters", "nft_table_reads")
    before, own = reads(), objects(node)
    lines = "".join(f"add rule inet kube-proxy services tcp dport {n + 1} return\n" if n % 2 else
                    f"add chain inet kube-proxy svc{n}\n" for n in range(COMMITS))
    program = node.popen("nft", "-i", stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
    program.stdin.write(lines.encode())
    program.stdin.close()
    wait_until(lambda: reads() and program.poll() is not None, 120, f"{COMMITS} commits")
    assert (node.run("nft", "list", "chain", "inet", "kube-proxy", "services").count("dport") ==
            COMMITS // 2), "their rules"
    pod = node.pod("late")
    pod.attach()
    pod.remove()
    wait_until(lambda: reads() and objects(node) == own, 30, "our table to be as before")
    return reads() - before


def test_nft():
    with Cluster(2) as cluster:
        far, near = cluster.attach_pods(1)
        cluster.wait_connected()
        node = near.node
        node.wait_in_flowtable(near)
        node.nft(THEIRS)
        # The audit of each minute reads, and may fall into one of two rounds.
        if check_commits_of_others(node) > 0:
            node.nft(f"delete table inet kube-proxy\n{THEIRS}")
            assert check_commits_of_others(node) == 0, f"readings during {COMMITS} commits"
        step(f"{COMMITS} commits of another program caused no reading")
        node.nft(f"delete table inet kube-proxy\n{THEIRS}")
        before = theirs(node)
        check_parts(node, near, far.node)
        assert theirs(node) == before, "other programs' tables"
        check_reloads(node)
        traffic.assert_all_answer(traffic.matrix(cluster, [near, far]))
