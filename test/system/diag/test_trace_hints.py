# SPDX-License-Identifier: Apache-2.0
"""`weftctl trace` words the rules of nft and iptables, and names what the kernel's tables lack. Its
hints work with iptables and with the real ufw. They admit the nodes, and no other host."""

import contextlib

import pytest

from wefttest import Cluster, access
from wefttest.firewalls import DOCKER, enable_ufw, load, need_ufw, temporary_chain
from wefttest.screens import masked_pods
from wefttest.tracing import assert_dropped_at, assert_hint_works, trace
from wefttest.traffic import Dial, wait_open

pytestmark = [pytest.mark.slow, pytest.mark.cores(0.15)]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(3, flags=["--open-forward=off", "--relay=off"]) as made:
        wait_open(Dial(made.nodes[0].add_pod("web"), made.nodes[1].add_pod("db")))
        yield made


@pytest.fixture
def web(cluster):
    return cluster.nodes[0].pods["web"]


@pytest.fixture
def db(cluster):
    return cluster.nodes[1].pods["db"]


@pytest.fixture
def pair(web, db):
    return [web.address, db.address]


@pytest.fixture
def traffic(web, db):
    return web, db.address


@contextlib.contextmanager
def added(node, line):
    """`line` is a command of `ip` that adds something."""
    node.ip(line)
    try:
        yield
    finally:
        node.ip(line.replace("add", "del", 1))


def assert_worded(report, node, words):
    """If a part is left out, a note names the command that lists the rule."""
    assert_dropped_at(report, node)
    assert report["hops"][-1]["detail"] == words
    assert any("nft -a list" in note for note in report["notes"]) == ("..." in words)


@pytest.mark.parametrize(("rule", "other_words"), [
    ('iifname "wf*" oifname != "eth0" drop', None),
    ("ip saddr 10.32.0.0/12 ip daddr 10.0.0.0/8 udp dport < 1024 drop", None),
    ("ip daddr != 192.0.2.1 udp sport != 1-9 reject", None),
    ("ct state invalid,new meta l4proto udp drop", None),
    ("ct state != established counter log drop", "ct state != established drop"),
    ("udp dport { 53, 123 } drop", "udp dport { ... } drop"),
    ("ip ttl > 1 meta mark < 9 udp dport 53 drop", "... udp dport 53 drop"),
    ("meta length > 20 meta length != 1000 drop", None)])
def test_rule_of_nft_is_worded(web, pair, traffic, rule, other_words):
    with temporary_chain(web.node, "forward", rule):
        assert_worded(trace(web.node, pair, "dropped", traffic), web.node, other_words or rule)


@pytest.mark.parametrize(("rule", "words"), [
    ("-p udp --dport 53 -m comment --comment dns -j DROP", 'udp dport 53 drop comment "dns"'),
    ("-m conntrack --ctstate NEW -j REJECT", "-m conntrack ... REJECT")])
def test_rule_of_iptables_is_worded(web, pair, traffic, rule, words):
    web.node.run("iptables-nft", "-A", "FORWARD", *rule.split())
    try:
        assert_worded(trace(web.node, pair, "dropped", traffic), web.node, words)
    finally:
        web.node.run("iptables-nft", "-F")


@pytest.mark.parametrize(("number", "change", "next_command"), [
    pytest.param(1, "route add blackhole {db}", "weftctl doctor", id="black_hole"),
    pytest.param(2, "rule add from {web} to {db} prohibit", "weftctl doctor", id="ip_rule"),
    pytest.param(1, "route add {db} via 169.254.9.9 dev weft-vx onlink", "weftctl doctor",
                 id="no_neighbour"),
    pytest.param(1, "route add unreachable {n2}", "ip route get {n2}", id="no_underlay")])
def test_broken_route_is_named(cluster, web, db, pair, traffic, screen, number, change,
                               next_command):
    node = cluster.nodes[number - 1]
    names = {"web": web.address, "db": db.address, "n2": db.node.address}
    with added(node, change.format(**names)):
        report = trace(cluster.nodes[2], pair, "dropped", traffic)
    assert_dropped_at(report, node)
    assert report["next"] == next_command.format(**names)
    screen(f"{report['summary']}\n{report['hops'][-1]['detail']}")


def test_packet_that_misses_the_tunnel(cluster, db, pair, traffic, screen):
    n1, _, n3 = cluster.nodes
    with (added(n1, "link add stray type veth"),
          added(n1, f"rule add to {db.address} lookup 77")):
        n1.ip("link set stray up\nlink set veth0 up\nroute add default dev stray table 77")
        report = trace(n3, pair, "unknown", traffic, "weftctl doctor")
    assert report["next_node"] == "n1"
    screen(report["summary"])


def test_note_names_the_size_that_fits(web, db, pair, traffic):
    n1 = web.node
    hop = n1.json("ip", "-j", "route", "get", db.address)[0]["gateway"]
    with added(n1, f"route add {db.address} via {hop} dev weft-vx onlink mtu 1300"):
        notes = trace(n1, pair, "arrives", traffic)["notes"]
    assert any("1300" in note and "weft-vx on n1" in note for note in notes)


def test_link_without_carrier_is_named(cluster, web, screen):
    n1, n2, _ = cluster.nodes
    dark = n2.add_pod("dark")
    dark.ip("link set eth0 down")
    report = trace(n1, [web.address, dark.address], "dropped", (web, dark.address))
    assert_dropped_at(report, n2, dark.host_end)
    screen(masked_pods(f"{report['hops'][-1]['detail']}\n{report['next']}"))


def test_hints_for_dockers_policy_and_a_chain_of_iptables(db, pair, traffic):
    n2 = db.node
    load(n2, "iptables-nft", DOCKER)
    try:
        assert_hint_works(trace(n2, pair, "dropped", traffic), n2, pair, traffic)
        n2.run("sh", "-ec", "iptables-nft -N deny; iptables-nft -A deny -p udp -j DROP; "
                            "iptables-nft -A INPUT -j deny")
        report = trace(n2, pair, "dropped", traffic)
        assert_dropped_at(report, n2, "ip filter deny")
        assert_hint_works(report, n2, pair, traffic)
    finally:
        n2.nft("delete table ip filter")


@pytest.mark.story
class TestUfw:
    @pytest.fixture(autouse=True)
    def ufw(self):
        need_ufw()

    def test_hints_open_its_defaults_for_all_nodes(self, cluster, db, pair, traffic):
        n1, n2, n3 = cluster.nodes
        enable_ufw(n2, "6785/tcp")
        report = trace(n1, pair, "dropped", traffic)
        assert_dropped_at(report, n2, "ip filter INPUT")
        assert report["next"].startswith("ufw ")
        n2.run("sh", "-ec", report["next"])
        report = trace(n1, pair, "dropped", traffic)
        assert_dropped_at(report, n2, "ip filter FORWARD")
        assert_hint_works(report, n2, pair, traffic)
        trace(n3, ["n3", db.address, "udp/53"], "arrives", (n3, db.address))

    def test_hint_opens_one_port_of_an_open_host(self, web, db):
        n1, n2 = web.node, db.node
        access.offer(n1, [n2], "route", "add", "n2", "--network=weft")
        words, traffic = [web.address, "n2", "udp/7"], (web, n2.overlay_address(), 7)
        report = trace(n1, words, "dropped", traffic)
        assert report["next"].startswith("ufw ")
        assert_hint_works(report, n2, words, traffic)
        trace(n1, [web.address, "n2", "udp/8"], "dropped", (web, n2.overlay_address(), 8))

    def test_another_host_stays_outside(self, cluster, db):
        n2, router = db.node, cluster.router
        router.ip(f"route replace {db.address} via {n2.address}")
        source = router.json("ip", "-j", "route", "get", n2.address)[0]["prefsrc"]
        for target, port in ((n2.address, 6785), (db.address, 53)):
            report = trace(n2, [source, target, f"udp/{port}"], "dropped", (router, target, port))
            assert_dropped_at(report, n2, "ip filter")
            assert not report["next"].startswith("ufw")

    def test_hint_opens_an_outbound_rule(self, web, db):
        db.node.run("ufw", "deny", "out", "6785/udp")
        back, traffic = [db.address, web.address], (db, web.address)
        assert_hint_works(trace(web.node, back, "dropped", traffic), db.node, back, traffic)
