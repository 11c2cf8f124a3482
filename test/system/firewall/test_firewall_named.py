# SPDX-License-Identifier: Apache-2.0
"""A chain that drops pods' packets is named with its hint, and no other chain is. Real connections
confirm each judgement, and the commands of the hints are run."""

import pytest

from wefttest import Cluster, traffic
from wefttest.firewalls import (
    DOCKER,
    FIREWALLD,
    OPEN,
    PORT,
    REJECT,
    UFW,
    clear,
    legacy_tables,
    lets_stranger_in,
    load,
    ours,
    own_fault,
    own_table,
    passes,
    wait_no_own_fault,
    wait_own_fault,
)
from wefttest.layout import OUTSIDE, RANGE

pytestmark = [pytest.mark.ci, pytest.mark.cores(0.15)]

KNOWN = "ct state established,related accept\n"
SET = "set nets {{ type ipv4_addr; flags interval; elements = {{ 10.1.0.0/16, {} }}; }}"


def add(rules, line):
    return rules.replace("COMMIT", f"{line}\nCOMMIT")


# The rules, and a part of the command that opens them; or None if pods pass.
NFT = {
    "policy": (own_table(), "nft insert rule inet mine fw"),
    "rule": (own_table("counter drop", "accept", "ip mine"), "nft insert rule ip mine fw"),
    "ipv6-only": (own_table(table="ip6 mine"), None),
    "dormant": (own_table(more="flags dormant"), None),
    "set-with-range": (own_table(KNOWN + "ip saddr @nets accept", more=SET.format(RANGE)), None),
    "set-without-range": (
        own_table(KNOWN + "ip saddr @nets accept", more=SET.format("10.200.0.0/16")), "mine"),
    "map-accepts": (own_table('iifname vmap { "eth0" : drop, * : jump ok }',
                              more="chain ok { accept; }"), None),
    "map-drops": (
        own_table('iifname vmap { "eth0" : accept, "weft-vx" : drop }', "accept"), "mine"),
    "some-ports": (own_table("ip daddr 10.0.0.1-10.255.0.0 tcp dport > 1023 accept"), None),
    "fib": (own_table("fib daddr type unicast accept"), None),
    "rate-limit": (own_table("limit rate over 1000000/second drop", "accept"), None),
    "firewalld": (FIREWALLD, "--new-policy=weft"),
    "firewalld-trusts": (FIREWALLD + "\ninsert rule inet firewalld filter_FORWARD_ZONES "
                         f"ip saddr {RANGE} goto filter_FWD_trusted", None),
}
IPTABLES = {
    "docker": (DOCKER, "-I FORWARD"),
    "ufw": (UFW, "ufw route prepend allow from"),
    "reject": (REJECT, "-I FORWARD"),
    "ufw-allows": (add(UFW, f"-A ufw-user-forward -s {RANGE} -j ACCEPT"), None),
    "ufw-allows-one-way": (add(UFW, "-A ufw-user-forward -i wf+ -j ACCEPT"), "ufw"),
    "negations": (
        add(DOCKER, "-I DOCKER-USER ! -i eth+ -m conntrack ! --ctstate INVALID -j ACCEPT"), None),
    "unicast": (add(DOCKER, "-I DOCKER-USER -m addrtype --dst-type UNICAST -j ACCEPT"), None),
    "multicast": (add(OPEN, "-A FORWARD -m addrtype --dst-type MULTICAST -j DROP"), None),
    "goto": (add(add(DOCKER, "-I FORWARD -g DOCKER-USER"), "-A FORWARD -j ACCEPT"), "-I FORWARD"),
}
CASES = [pytest.param(how, *case, id=f"{how}-{name}")
         for how, cases in (("nft", NFT), ("iptables-nft", IPTABLES), ("iptables-legacy", IPTABLES))
         for name, case in cases.items()]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(2, ["--open-forward=off"], default_via="eth0") as made:
        yield made


@pytest.mark.parametrize("how, rules, hint", CASES)
def test_new_agent_judges_at_once(request, node, near, far, how, rules, hint):
    node.agent.stop()
    load(node, how, rules)
    request.addfinalizer(lambda: clear(node, how))
    node.agent.restart()
    node.agent.wait_first_pass()
    if hint:
        assert hint in wait_own_fault(node, hint)
        assert not passes(far, near)
    else:
        assert own_fault(node) is None
        traffic.ask(near, far.address, PORT)
        traffic.ask(far, near.address, PORT)
    assert ours(node) == []


@pytest.mark.parametrize("how, rules, named", [
    pytest.param("nft", own_table(), "inet mine fw", id="nft"),
    pytest.param("iptables-nft", DOCKER, "ip filter FORWARD", id="iptables-nft"),
    pytest.param("iptables-legacy", DOCKER, "iptables-legacy", id="iptables-legacy")])
def test_hint_opens_the_chain_for_pods_only(cluster, node, near, far, how, rules, named):
    load(node, how, rules)
    node.run("sh", "-ec", wait_own_fault(node, named))
    wait_no_own_fault(node)
    traffic.ask(near, far.address, PORT)
    assert traffic.ping(near, OUTSIDE) is None
    cluster.router.ip(f"route replace {near.address} via {node.address}")
    assert not lets_stranger_in(cluster.router, near), "the hint opens pods to the LAN"
    clear(node, how)
    assert lets_stranger_in(cluster.router, near)


def test_fault_ends_with_the_rule_that_ufw_would_add(node, near, far):
    load(node, "iptables-nft", UFW)
    wait_own_fault(node, "ufw route prepend allow")
    node.run("iptables-nft", "-A", "ufw-user-forward", "-s", RANGE, "-j", "ACCEPT")
    wait_no_own_fault(node)
    traffic.ask(near, far.address, PORT)
    clear(node, "iptables-nft")


def test_looking_creates_no_legacy_table(far):
    far.node.agent.wait_first_pass()
    assert legacy_tables(far.node) == ""
