# SPDX-License-Identifier: Apache-2.0
"""--open-forward=auto: pods pass a policy of drop that appears, strangers do not, the admin's own
rules win, iptables can still read its table, and the rules leave when they should."""

import subprocess
import time

import pytest

from wefttest import Cluster, NotYet, step, traffic, wait_until
from wefttest.agent import CONFINE
from wefttest.firewalls import (
    DOCKER,
    MARK,
    PORT,
    complaint,
    load,
    ours,
    own_table,
    passes,
    wait_complaint,
    wait_no_complaint,
    wait_ours,
)
from wefttest.layout import OUTSIDE, TOOLS

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

RULES = 4
NODE_PORT = 30080


def check_traffic(cluster, near, far):
    """Through the closed chain of near's node."""
    node, stranger = near.node, cluster.router
    for source, address in ((near, far.address), (far, near.address), (near, OUTSIDE),
                            (far.node, near.address)):
        traffic.ask(source, address, PORT, 100_000)
    for port, pod in ((NODE_PORT, near), (NODE_PORT + 1, far)):
        assert traffic.ask(stranger, node.address, port)["name"] == pod.name, "behind the NodePort"
    assert not passes(stranger, near), "a stranger with a route reaches a pod"
    assert complaint(node) == "", "the complaint about an opened chain"


def prepare_ways_in(cluster, near, far):
    """NodePorts without kube-proxy's own accept, and a stranger who knows the way."""
    near.node.nft(f"""table ip ports {{
        chain in {{
            type nat hook prerouting priority dstnat
            tcp dport {NODE_PORT} dnat to {near.address}:{PORT}
            tcp dport {NODE_PORT + 1} dnat to {far.address}:{PORT}
        }}
        chain out {{
            type nat hook postrouting priority srcnat
            ct status dnat oifname weft-vx masquerade
        }}
    }}""")
    cluster.router.ip(f"route add {near.address} via {near.node.address}")
    traffic.ask(cluster.router, near.address, PORT)


def iptables_lines(node):
    done = node.run("iptables-nft", "-S", "FORWARD", check=False)
    assert (done.returncode, "incompatible" in done.stderr) == (0, False), done.stderr
    return done.stdout.splitlines()


def wait_ours_last(node):
    def last():
        marks = [MARK in line for line in iptables_lines(node)]
        return marks.count(True) == RULES and all(marks[-RULES:]) or NotYet(f"{marks}")
    wait_until(last, 30, "Weft's rules at the end of FORWARD")
    return iptables_lines(node)


def check_iptables(cluster, near, far):
    node = near.node
    load(node, "iptables-nft", DOCKER.replace("FORWARD DROP", "FORWARD ACCEPT"))
    theirs = iptables_lines(node)[1:]
    node.run("iptables-nft", "-P", "FORWARD", "DROP")  # Docker sets it late
    opened = wait_ours_last(node)
    assert opened[1:-RULES] == theirs, "the other rules of FORWARD"
    check_traffic(cluster, near, far)

    for _ in range(2):
        load(node, "iptables-nft", node.run("iptables-nft-save"))
    node.agent.stop()
    node.agent.start()
    node.agent.wait_ready()
    assert "FORWARD" not in node.agent.log_text(True), "a restart changed the chain"
    assert "changed by" not in node.agent.log_text(), "restored rules were not recognised"
    assert iptables_lines(node) == opened, "FORWARD after iptables-save | iptables-restore"
    check_traffic(cluster, near, far)

    repaired = node.agent.count("kernel", "repairs", "firewall")
    node.run("iptables-nft", "-A", "FORWARD", "-s", near.address, "-j", "DROP")
    wait_ours_last(node)
    assert not passes(near, far), "the admin's drop does not win"
    wait_until(lambda: f"the pod {near.address}" in complaint(node), 30, "the pod to be named")
    load(node, "iptables-nft", DOCKER)
    assert wait_ours_last(node) == opened, "FORWARD after a reload without Weft's rules"
    wait_until(lambda: node.agent.count("kernel", "repairs", "firewall") >= repaired + 2, 30,
               "two repairs")
    node.run("iptables-nft", "-P", "FORWARD", "ACCEPT")
    wait_ours(node, 0)
    assert iptables_lines(node)[1:] == theirs, "FORWARD when it needs no opening"
    wait_until(lambda: not complaint(node), 30, "the end of the complaint")
    step("iptables")


def check_nft(cluster, near, far):
    node = near.node
    node.nft(own_table() + own_table(table="ip second") + own_table(table="ip6 unused"))
    wait_ours(node, 2 * RULES)
    check_traffic(cluster, near, far)
    saved = node.run("nft", "list", "table", "inet", "mine")
    node.nft(f"delete table ip second\n{saved}")  # without a flush: each rule twice
    wait_ours(node, RULES)
    check_traffic(cluster, near, far)
    node.nft("flush ruleset\n" + own_table())
    wait_ours(node, RULES)
    traffic.ask(near, OUTSIDE, PORT)
    node.nft("add table inet mine { flags dormant; }")
    wait_ours(node, 0)
    node.nft("delete table inet mine")
    step("nftables")


def check_fight(node):
    """Another program empties its chain whenever our rules are back. The agent writes 16 times
    between two ticks, which are 10 s apart."""
    began = time.monotonic()
    node.nft(own_table())
    for _ in range(2 * 16 + 1):
        wait_ours(node, RULES)
        node.nft("flush chain inet mine fw")
    assert time.monotonic() - began > 9, "the agent fights at full speed"
    node.nft("delete table inet mine")
    step("a fight is slowed down")


def check_owned(node):
    owner = node.popen("nft", "-i", stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
    owner.stdin.write(b"add table inet owned { flags owner; }; add chain inet owned fw "
                      b"{ type filter hook forward priority 0; policy drop; }\n")
    owner.stdin.flush()
    wait_complaint(node, "inet owned fw")
    # The check before this one may have deleted its table during a repair.
    assert all("inet mine" in line for line in node.agent.log_text(True).splitlines()
               if "retrying" in line), "the agent tried to change an owned table"
    owner.stdin.close()
    owner.wait()
    wait_no_complaint(node)  # the kernel removes the table without a notification
    node.nft(own_table(table="inet firewalld_policy_drop"))
    wait_complaint(node, "firewalld_policy_drop")
    assert ours(node) == [], "rules in the table with which firewalld stops everything"
    node.nft("delete table inet firewalld_policy_drop")
    step("an owned table is named and left alone")


def check_removal(node):
    node.nft(own_table("tcp dport 1 accept"))
    load(node, "iptables-nft", DOCKER)
    for then in ("off", "reset"):
        wait_ours(node, 2 * RULES)
        options = node.agent.options
        node.agent.stop()
        load(node, "iptables-nft", node.run("iptables-nft-save"))
        if then == "off":
            node.agent.start(*options, "--open-forward=off")
            wait_ours(node, 0)
            node.agent.stop()
            node.agent.start(*options)
    node.run(*CONFINE, f"{TOOLS}/weftd", "--reset")
    assert ours(node) == [], "rules after a reset"
    assert "tcp dport 1" in node.run("nft", "list", "table", "inet", "mine"), "their rule is gone"
    step("removed by never and by a reset")


def test_firewall_open():
    with Cluster(2) as cluster:
        far, near = cluster.attach_pods(1)
        cluster.wait_connected()
        servers = [traffic.start_server(place, "tcp", place.name, PORT)
                   for place in (near, far, cluster.outside)]
        prepare_ways_in(cluster, near, far)
        check_iptables(cluster, near, far)
        check_nft(cluster, near, far)
        check_fight(near.node)
        check_owned(near.node)
        check_removal(near.node)
        for server in servers:
            traffic.stop(server)
