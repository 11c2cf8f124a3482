# SPDX-License-Identifier: Apache-2.0
"""Published ports and an exit on a LAN without encryption, where the outside host is the visitor.
lines/test_publish.py has the homes."""

import socket

import pytest

from wefttest import NotYet, access, dual, ebpf, firewalls, policies, tracing, traffic, wait_until
from wefttest.front import wait_seen
from wefttest.layout import OUTSIDE, RANGE
from wefttest.names import add_container
from wefttest.routes import wait_device
from wefttest.traffic import Dial

pytestmark = [pytest.mark.ci, pytest.mark.story, pytest.mark.cores(0.25)]

PORTS = "25,25/udp,7100-7101:7200,7100-7101:7200/udp"
PUBLIC = "203.0.113.1"
SRC_VALID_MARK = "net/ipv4/conf/all/src_valid_mark"
# A VPN for all of the host's traffic. Nobody is at its other end. wg-quick sets a sysctl, and a
# node's own /proc/sys is read-only.
FULL_TUNNEL = """umask 077; cat >/run/vpn.conf <<END
[Interface]
PrivateKey = $(wg genkey)
Address = 172.29.0.2/32, fd29::2/128
[Peer]
PublicKey = $(wg genkey | wg pubkey)
AllowedIPs = 0.0.0.0/0, ::/0
END
mount -t proc proc /proc
wg-quick up /run/vpn.conf >/run/vpn.log 2>&1 || { cat /run/vpn.log >&2; exit 1; }"""


@pytest.fixture(scope="module")
def rig():
    with dual.DualCluster(2, default_via="eth0") as made:
        made.n1, made.n2 = made.nodes
        for node in made.nodes:
            node.ip(f"route add default via {dual.LAN}:1")
        made.mail = add_container(made.n2, "mail", "shop", "alias.weft/post")
        made.near = add_container(made.n1, "near", "shop")
        yield made


def wait_visited(rig):
    wait_seen(rig.outside, rig.n1.address, 25, rig.mail, OUTSIDE)
    wait_seen(rig.outside, dual.card_of(rig.n1), 7101, rig.mail, dual.OUTSIDE, 7201)


def wait_leaves_by(rig, node):
    wait_seen(rig.mail, OUTSIDE, 445, rig.outside, node.address)
    wait_seen(rig.mail, dual.OUTSIDE, 445, rig.outside, dual.card_of(node))


def test_visitors_are_refused_without_a_target(rig):
    done = rig.n1.weftctl("publish", PORTS, "app=post", "--network=shop", "via", "n1", check=False)
    assert done.returncode == 0 and "nothing with app=post runs in shop" in done.stderr
    assert traffic.is_reset(rig.outside, rig.n1.address, 25) is True
    rig.n1.weftctl("publish", "remove", PORTS)
    access.wait_no_leftovers(rig.nodes)


def test_container_sees_its_visitor(rig):
    rig.n1.weftctl("publish", PORTS, "post", "--network=shop", "via", "n1")
    wait_visited(rig)
    for node in rig.nodes:
        policies.assert_ruleset_parses(node)


def test_later_server_is_reported_and_gets_nothing(rig):
    with traffic.listen(rig.n1, False, "tcp", 25):
        assert "25/tcp" in rig.n1.agent.wait_code("published-taken")["verdict"]
        wait_visited(rig)


def test_earlier_server_keeps_one_port_of_a_range(rig):
    """Without Weft's table, the node is as after a reboot."""
    with traffic.listen(rig.n1, False, "udp", 7100) as server:
        rig.n1.agent.stop()
        rig.n1.nft("delete table inet weft")
        rig.n1.agent.start()
        wait_visited(rig)
        with traffic.udp_socket(rig.outside, rig.n1.address) as client:
            traffic.wait_datagram(client, (rig.n1.address, 7100), server)
    wait_seen(rig.outside, rig.n1.address, 7100, rig.mail, OUTSIDE, 7200)


def test_udp_flow_follows_the_exit(rig):
    def wait_source(node):
        def is_seen():
            seen = traffic.wait_datagram(client, (OUTSIDE, 446), server)[0]
            return seen == node.address or NotYet(seen)
        wait_until(is_seen, 10, f"the flow to leave by {node.name}")
    with (traffic.listen(rig.outside, False, "udp", 446) as server,
          traffic.udp_socket(rig.mail, OUTSIDE) as client):
        wait_source(rig.n2)
        for verb, node in ("add", rig.n1), ("remove", rig.n2), ("add", rig.n1):
            rig.n1.weftctl("route", verb, "default", "--network=shop")
            wait_source(node)
    wait_leaves_by(rig, rig.n1)


def test_idle_connection_to_the_own_port_is_kept(rig):
    """The server speaks first, as with SSH. Conntrack keeps a connection for only five minutes if
    it sees some of its packets, and the fast path carries the others."""
    def is_kept_for_days():
        entry = rig.n1.run("conntrack", "-L", "-p", "tcp", "--orig-dst", PUBLIC)
        return int(entry.split()[2]) > 86400 or NotYet(entry)
    ebpf.skip_unless_built()
    ebpf.wait_open(rig.mail, rig.near)
    rig.n1.ip(f"addr add {PUBLIC} dev lo")  # an exit does not carry packets for private addresses
    with (traffic.listen(rig.mail, False, "tcp", 7200) as server,
          traffic.new_socket(rig.mail, False, socket.SOCK_STREAM) as client):
        client.settimeout(traffic.WAIT_S)
        client.connect((PUBLIC, 7100))
        with server.accept()[0] as accepted:
            accepted.settimeout(traffic.WAIT_S)
            for sender, receiver in ((accepted, client), (client, accepted)) * 50:
                sender.send(b"!")
                assert receiver.recv(1) == b"!"
            wait_until(is_kept_for_days, 10, "the last acknowledgement to reach conntrack")
    rig.n1.ip(f"addr del {PUBLIC}/32 dev lo")


def test_source_is_checked_with_the_mark(rig):
    """Tailscale and wg-quick set this sysctl, and the later tests keep it."""
    nas = access.add_lan(rig, "home", [rig.n1])
    rig.n1.weftctl("route", "add", access.LAN, "via", "n1", "--network=shop")
    for node in rig.nodes:
        node.sysctl(SRC_VALID_MARK, 1)
    wait_visited(rig)
    wait_leaves_by(rig, rig.n1)
    access.wait_source(rig.mail, nas, access.lan_address(rig.n1))
    rig.n1.weftctl("route", "remove", access.LAN)


def test_trace_looks_routes_up_with_the_mark(rig):
    words, datagrams = ["mail", OUTSIDE, "udp/445"], (rig.mail, OUTSIDE, 445)
    _, text = tracing.trace_once(rig.n2, words, datagrams)
    assert f"route to {OUTSIDE} by weft-vx" in text
    rig.n2.ip(f"route add {rig.mail.address} dev eth0 table 6785")
    report = tracing.trace(rig.n2, words, "dropped", datagrams)
    rig.n2.ip(f"route del {rig.mail.address} table 6785")
    tracing.assert_dropped_at(report, rig.n2, "rp_filter")


def test_administrators_ip_rule_comes_first(rig):
    def is_prohibited():
        said = rig.mail.run("ping", "-c1", "-W1", OUTSIDE, check=False).stdout
        return "filtered" in said or NotYet(said)
    rig.n2.ip(f"rule add priority 100 to {OUTSIDE} prohibit")
    try:
        add_container(rig.n2, "late", "shop").remove()  # makes the agent look at its rules
        wait_until(is_prohibited, 10, "the rule to refuse the ping")
    finally:
        rig.n2.ip("rule del priority 100")


def test_full_tunnels_rules_come_one_by_one(rig):
    """As wg-quick adds them. The agent may have moved its own before the second comes."""
    def is_first():
        rules = rig.n2.run("ip", "rule").splitlines()
        return "lookup 6785" in rules[1] or NotYet(str(rules))
    rules = "not fwmark 51820 table 51820", "table main suppress_prefixlength 0"
    for rule in rules:
        rig.n2.ip(f"rule add {rule}")
        wait_until(is_first, 5, "Weft's rule to be the first")
    rig.n2.ip("\n".join(f"rule del {rule}" for rule in rules))
    wait_until(lambda: "678:" in rig.n2.run("ip", "rule"), 30, "the usual priority")


@pytest.mark.slow
def test_beside_a_full_tunnel(rig):
    """wg-quick puts its ip rules in front of all others."""
    rules = rig.n2.run("ip", "rule")
    rig.n2.run("unshare", "--mount", "sh", "-ec", FULL_TUNNEL)
    try:
        wait_visited(rig)
        wait_leaves_by(rig, rig.n1)
    finally:
        rig.n2.run("wg-quick", "down", "/run/vpn.conf")
    wait_until(lambda: rig.n2.run("ip", "rule") == rules, 30, "the rules to be as before")
    wait_visited(rig)


@pytest.mark.slow
def test_ports_stay_open_while_the_agent_at_home_is_stopped(rig):
    def is_down(status):
        publication, = status["publications"]
        return "down" in publication["targets"] + publication["why"]
    rig.n2.agent.stop()
    try:
        rig.n1.agent.wait_status(is_down, "the front node to give up on n2's agent")
        wait_visited(rig)
    finally:
        rig.n2.agent.start()


@pytest.mark.slow
@pytest.mark.parametrize("silent, restarted", [("n2", "n1"), ("n1", "n2")])
def test_restart_beside_a_stopped_agent(rig, silent, restarted):
    """The new agent never hears of the other node's pods, nor of its address."""
    silent, restarted = getattr(rig, silent).agent, getattr(rig, restarted).agent
    for agent in silent, restarted:
        agent.wait_ready()
    wait_visited(rig)
    silent.stop()
    try:
        restarted.restart(ready=False)
        restarted.wait_status(lambda status: int(status["uptime_ms"]) > 12000,
                              "the agent to stop waiting")
        wait_visited(rig)
        wait_leaves_by(rig, rig.n1)
    finally:
        silent.start()


@pytest.mark.parametrize("rules", ["DOCKER", "UFW"])
def test_beside_a_firewall(rig, rules):
    for node in rig.nodes:
        firewalls.load(node, "iptables-nft", getattr(firewalls, rules))
    wait_visited(rig)
    wait_leaves_by(rig, rig.n1)
    for node in rig.nodes:
        assert firewalls.own_fault(node) is None
        firewalls.clear(node, "iptables-nft")


def test_firewall_that_stops_visitors_is_named(rig):
    firewalls.load(rig.n2, "iptables-nft",
                   firewalls.REJECT.replace("COMMIT", f"-I FORWARD -s {RANGE} -j ACCEPT\nCOMMIT"))
    rig.n2.run("sh", "-ec", firewalls.wait_own_fault(rig.n2, "visitors of published ports"))
    wait_visited(rig)
    firewalls.wait_no_own_fault(rig.n2)
    firewalls.clear(rig.n2, "iptables-nft")


def test_beside_native_routes(rig):
    rig.n1.weftctl("route", "remove", "default")
    rig.n1.weftctl("publish", "remove", PORTS)
    for node in rig.nodes:
        node.agent.restart(*node.agent.options_with("--native-routing=auto"))
    wait_device(rig.near, rig.mail, "eth0")
    rig.n1.weftctl("publish", PORTS, "mail", "--network=shop", "via", "n1")
    rig.n1.weftctl("route", "add", "default", "--network=shop")
    wait_visited(rig)
    wait_leaves_by(rig, rig.n1)
    traffic.wait_open(Dial(rig.near, rig.mail), Dial(rig.mail, rig.near))


def test_removal_leaves_nothing(rig):
    rig.n1.weftctl("route", "remove", "default")
    rig.n1.weftctl("publish", "remove", PORTS)
    access.wait_no_leftovers(rig.nodes)
    wait_device(rig.near, rig.mail, "eth0")
    wait_leaves_by(rig, rig.n2)
