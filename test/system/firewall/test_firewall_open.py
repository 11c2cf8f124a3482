# SPDX-License-Identifier: Apache-2.0
"""--open-forward=auto: pods pass a policy of drop that appears, strangers do not, the admin's own
rules win, iptables can still read its table, and the rules leave when they should."""

import subprocess
import time

import pytest

from wefttest import Cluster, NotYet, traffic, wait_until
from wefttest.agent import CONFINE
from wefttest.firewalls import (
    DOCKER,
    MARK,
    PORT,
    lets_stranger_in,
    load,
    ours,
    own_fault,
    own_table,
    passes,
    wait_no_own_fault,
    wait_ours,
    wait_own_fault,
)
from wefttest.layout import OUTSIDE, TOOLS

pytestmark = pytest.mark.cores(0.15)

RULES = 4  # that Weft adds to a chain
NODE_PORT = 30080


@pytest.fixture(scope="module")
def cluster():
    with Cluster(2) as made:
        yield made


@pytest.fixture(scope="module")
def assert_opened(cluster, node, near, far):
    """Asserts that pods and NodePorts pass the node's chains, and that a stranger who knows the way
    does not. The NodePorts lack kube-proxy's own accept."""
    stranger = cluster.router
    node.nft(f"""table ip ports {{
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
    stranger.ip(f"route add {near.address} via {node.address}")
    assert lets_stranger_in(stranger, near)

    def check():
        for source, address in ((near, far.address), (far, near.address), (near, OUTSIDE),
                                (far.node, near.address)):
            traffic.ask(source, address, PORT, 100_000)
        for port, pod in ((NODE_PORT, near), (NODE_PORT + 1, far)):
            assert traffic.ask(stranger, node.address, port)["name"] == pod.name
        assert not lets_stranger_in(stranger, near)
        assert own_fault(node) is None
    return check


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


def repairs(node):
    return node.agent.count("kernel", "repairs", "firewall")


def reload_iptables(node):
    load(node, "iptables-nft", node.run("iptables-nft-save"))


@pytest.mark.story
class TestDockersChain:
    @pytest.fixture(scope="class", autouse=True)
    def theirs(self, node, assert_opened):
        """Docker's rules in FORWARD, before it sets the policy."""
        load(node, "iptables-nft", DOCKER.replace("FORWARD DROP", "FORWARD ACCEPT"))
        return iptables_lines(node)[1:]

    def test_policy_of_drop_is_opened(self, node, theirs, assert_opened):
        node.run("iptables-nft", "-P", "FORWARD", "DROP")
        assert wait_ours_last(node)[1:-RULES] == theirs
        assert_opened()

    def test_saved_and_restored_rules_are_recognised(self, node, assert_opened):
        def with_handles():
            return node.run("nft", "-a", "-s", "list", "chain", "ip", "filter", "FORWARD")
        opened, repaired = iptables_lines(node), repairs(node)
        for _ in range(2):
            reload_iptables(node)
        restored = with_handles()
        assert repairs(node) == repaired
        node.agent.restart()
        node.agent.wait_first_pass()
        assert (with_handles(), repairs(node)) == (restored, 0)
        assert iptables_lines(node) == opened
        assert_opened()

    def test_drop_of_the_admin_wins_and_is_named(self, node, near, far):
        repaired = repairs(node)
        node.run("iptables-nft", "-A", "FORWARD", "-s", near.address, "-j", "DROP")
        wait_ours_last(node)
        assert not passes(near, far)
        wait_until(lambda: near.address in str(own_fault(node)), 50, "the pod to be named")
        wait_until(lambda: repairs(node) > repaired, 30, "a counted repair")

    def test_reload_without_our_rules_is_repaired(self, node, theirs):
        repaired = repairs(node)
        load(node, "iptables-nft", DOCKER)
        assert wait_ours_last(node)[1:-RULES] == theirs
        wait_until(lambda: repairs(node) > repaired, 30, "a counted repair")

    def test_rules_leave_with_the_policy(self, node, theirs):
        node.run("iptables-nft", "-P", "FORWARD", "ACCEPT")
        wait_ours(node, 0)
        assert iptables_lines(node)[1:] == theirs
        wait_no_own_fault(node)


@pytest.mark.story
@pytest.mark.usefixtures("assert_opened")
class TestNftables:
    def test_each_chain_that_sees_pods_is_opened(self, node, assert_opened):
        node.nft(own_table() + own_table(table="ip second") + own_table(table="ip6 unused"))
        wait_ours(node, 2 * RULES)
        assert_opened()

    def test_reload_without_a_flush_leaves_no_rule_twice(self, node, assert_opened):
        node.nft("delete table ip second\n" + node.run("nft", "list", "table", "inet", "mine"))
        wait_ours(node, RULES)
        assert_opened()

    def test_reload_with_a_flush_is_repaired(self, node, near):
        node.nft("flush ruleset\n" + own_table())
        wait_ours(node, RULES)
        traffic.ask(near, OUTSIDE, PORT)

    def test_rules_leave_a_dormant_table(self, node):
        node.nft("add table inet mine { flags dormant; }")
        wait_ours(node, 0)
        node.nft("delete table inet mine")


def test_fight_with_another_program_is_slowed_down(node):
    """It empties its chain whenever our rules are back. The agent writes 16 times between two
    ticks, which are 10 s apart."""
    began = time.monotonic()
    node.nft(own_table())
    for _ in range(2 * 16 + 1):
        wait_ours(node, RULES)
        node.nft("flush chain inet mine fw")
    assert time.monotonic() - began > 9
    node.nft("delete table inet mine")


def test_owned_table_is_named_and_left_alone(node):
    with node.popen("nft", "-i", stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as owner:
        owner.stdin.write(b"add table inet owned { flags owner; }; add chain inet owned fw "
                          b"{ type filter hook forward priority 0; policy drop; }\n")
        owner.stdin.flush()
        wait_own_fault(node, "inet owned fw")
        # The test before this one may have deleted its table during a repair.
        assert all("inet mine" in line for line in node.agent.log_text(True).splitlines()
                   if "retrying" in line), "the agent has tried to change the table"
    wait_no_own_fault(node)  # the kernel removes the table without a notification


def test_table_with_which_firewalld_stops_everything_is_left_alone(node):
    node.nft(own_table(table="inet firewalld_policy_drop"))
    wait_own_fault(node, "firewalld_policy_drop")
    assert ours(node) == []
    node.nft("delete table inet firewalld_policy_drop")


@pytest.mark.parametrize("how", ["switch", "reset"])
def test_only_our_rules_are_removed(node, how):
    """Also after iptables has written them anew."""
    node.nft("flush ruleset\n" + own_table("tcp dport 1 accept"))
    load(node, "iptables-nft", DOCKER)
    wait_ours(node, 2 * RULES)
    options = node.agent.options
    node.agent.stop()
    reload_iptables(node)
    if how == "switch":
        node.agent.start(*options, "--open-forward=off")
        wait_ours(node, 0)
        node.agent.restart(*options)
    else:
        node.run(*CONFINE, f"{TOOLS}/weftd", "--reset")
        assert ours(node) == []
    assert "tcp dport 1" in node.run("nft", "list", "table", "inet", "mine")
