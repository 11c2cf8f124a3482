# SPDX-License-Identifier: Apache-2.0
"""A chain that drops pods' packets is named with its hint, and no other chain is. Real connections
confirm each judgement, and the commands in the agent's sentences are run."""

import pytest

from wefttest import Cluster, step, traffic
from wefttest.firewalls import (
    DOCKER,
    FIREWALLD,
    PORT,
    REJECT,
    UFW,
    complaint,
    legacy_tables,
    load,
    ours,
    own_table,
    passes,
    wait_complaint,
    wait_no_complaint,
)
from wefttest.layout import OUTSIDE, RANGE

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

OPEN = "*filter\n:FORWARD ACCEPT\nCOMMIT\n"
KNOWN = "ct state established,related accept\n"
SET = "set nets {{ type ipv4_addr; flags interval; elements = {{ 10.1.0.0/16, {} }}; }}"


def add(rules, line):
    return rules.replace("COMMIT", f"{line}\nCOMMIT")


# The rules, and words of the complaint or None.
IPTABLES = (
    (DOCKER, "-I FORWARD"),
    (UFW, "ufw route prepend allow from"),
    (REJECT, "-I FORWARD"),
    (add(UFW, f"-A ufw-user-forward -s {RANGE} -j ACCEPT"), None),
    (add(UFW, "-A ufw-user-forward -i wf+ -j ACCEPT"), "ufw"),  # one way only
    (add(DOCKER, "-I DOCKER-USER ! -i eth+ -m conntrack ! --ctstate INVALID -j ACCEPT"), None),
    (add(DOCKER, "-I DOCKER-USER -m addrtype --dst-type UNICAST -j ACCEPT"), None),
    (add(OPEN, "-A FORWARD -m addrtype --dst-type MULTICAST -j DROP"), None),
    (add(add(DOCKER, "-I FORWARD -g DOCKER-USER"), "-A FORWARD -j ACCEPT"), "-I FORWARD"),
)
NFT = (
    (own_table(), "nft insert rule inet mine fw"),
    (own_table("counter drop", "accept", "ip mine"), "nft insert rule ip mine fw"),
    (own_table(table="ip6 mine"), None),
    (own_table(more="flags dormant"), None),
    (own_table(KNOWN + "ip saddr @nets accept", more=SET.format(RANGE)), None),
    (own_table(KNOWN + "ip saddr @nets accept", more=SET.format("10.200.0.0/16")), "mine"),
    (own_table('iifname vmap { "eth0" : drop, * : jump ok }', more="chain ok { accept; }"), None),
    (own_table('iifname vmap { "eth0" : accept, "weft-vx" : drop }', "accept"), "mine"),
    (own_table("ip daddr 10.0.0.1-10.255.0.0 tcp dport > 1023 accept"), None),
    (own_table("fib daddr type unicast accept"), None),
    (own_table("limit rate over 1000000/second drop", "accept"), None),
    (FIREWALLD, "firewall-cmd"),
    (FIREWALLD + "\ninsert rule inet firewalld filter_FORWARD_ZONES "
     f"ip saddr {RANGE} goto filter_FWD_trusted", None),
)


def check_judgement(near, far, how, rules, words):
    """A new agent judges at once."""
    node = near.node
    node.agent.stop()
    load(node, how, rules)
    node.agent.start()
    node.agent.wait_ready()
    node.agent.wait_log("kernel objects managed")
    if words:
        wait_complaint(node, words)
        assert not passes(far, near), f"pods pass {how}:\n{rules}"
    else:
        assert complaint(node) == "", f"the complaint about {how}:\n{rules}"
        traffic.ask(near, far.address, PORT)
        traffic.ask(far, near.address, PORT)
    assert ours(node) == [], "rules in other chains with --open-forward=off"
    load(node, how, "flush ruleset" if how == "nft" else OPEN)


def check_hint(router, near, far, how, rules, words, hint=None):
    """While the agent runs."""
    node = near.node
    load(node, how, rules)
    command = wait_complaint(node, words)
    node.run("sh", "-ec", hint or command)
    wait_no_complaint(node)
    traffic.ask(near, far.address, PORT)
    if not hint:
        traffic.assert_all_answer([(near, OUTSIDE, "the outside")])
        router.ip(f"route replace {near.address} via {node.address}")
        assert traffic.ping(router, near.address, 1), f"'{command}' opens pods to the LAN"
    load(node, how, "flush ruleset" if how == "nft" else OPEN)
    if not hint:
        assert traffic.ping(router, near.address) is None, "from the LAN, without a firewall"
    step(f"named and fixed: {command}")


def test_firewall_named():
    with Cluster(2, flags=("--open-forward=off",), default_via="eth0") as cluster:
        far, near = cluster.attach_pods(1)
        cluster.wait_connected()
        servers = [traffic.start_server(pod, "tcp", pod.name, PORT) for pod in (near, far)]
        assert legacy_tables(near.node) == "", "legacy tables"
        for how, cases in (("nft", NFT), ("iptables-nft", IPTABLES), ("iptables-legacy", IPTABLES)):
            for rules, words in cases:
                check_judgement(near, far, how, rules, words)
            step(f"{len(cases)} judgements of {how}")
        check_hint(cluster.router, near, far, "nft", own_table(), "inet mine fw")
        check_hint(cluster.router, near, far, "iptables-nft", DOCKER, "ip filter FORWARD")
        check_hint(cluster.router, near, far, "iptables-nft", UFW, "ufw route prepend allow",
                   f"iptables-nft -A ufw-user-forward -s {RANGE} -j ACCEPT")
        check_hint(cluster.router, near, far, "iptables-legacy", DOCKER, "iptables-legacy")
        assert legacy_tables(far.node) == "", "legacy tables"
        for server in servers:
            traffic.stop(server)
