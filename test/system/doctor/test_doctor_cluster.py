# SPDX-License-Identifier: Apache-2.0
"""Breaks each row of `weftctl doctor` that concerns several nodes, and runs the printed command. A
test's text says which breakage is faked; doctors.py says which programs are."""

import re
import shutil

import pytest

from wefttest import Cluster, doctors, mtu, verdicts
from wefttest.doctors import configure, follow_hint, troubles, wait_finding, wait_healthy
from wefttest.firewalls import load, need_ufw
from wefttest.layout import SOCKET
from wefttest.mtu import HOLE, HOLE_MTU
from wefttest.preload import preload

pytestmark = [pytest.mark.slow, pytest.mark.unsanitized, pytest.mark.cores(0.25),
              pytest.mark.time_limit(600)]

# ufw would set the whole host's sysctls and load modules.
UFW = """sed -i 's/^IPT_SYSCTL=.*/IPT_SYSCTL=/; s/^IPT_MODULES=.*/IPT_MODULES=/' /etc/default/ufw
ufw logging off; ufw --force enable"""
FIREWALLD = """table inet firewalld { chain filter_INPUT {
    type filter hook input priority 10; ct state established,related accept; iifname lo accept
    iifname weft-vx accept; tcp dport 6785 accept; reject with icmpx admin-prohibited
}; }"""
MTUS = r"(eth0|weft-vx)\S* mtu|proto 87"


@pytest.fixture
def cluster(request):
    """The parameter, if there is one, is a range so small that the nodes own all of it."""
    small_range = getattr(request, "param", None)
    with Cluster(3, start=False, default_via="eth0") as made:
        for node, blocks in zip(made.nodes, (2, 1, 1)):
            settings = {"RANGE": small_range, "BLOCKS": blocks} if small_range else {}
            doctors.prepare(made, node, RELAY="off", **settings)
            doctors.restart(node)
        verdicts.wait_whole(made.nodes)
        for node in made.nodes:
            wait_healthy(node, ("ledger",) if small_range else ())
        yield made


def drop_between(cluster, match):
    cluster.underlay.nft("table bridge cloud { chain acl { type filter hook forward priority 0; "
                         f"{match} udp dport 6785 drop; }}; }}")


def test_tcp_port_is_closed_inbound(cluster):
    """The node that dials in vain sends the reader to the other one."""
    n1, n2, n3 = cluster.nodes
    doctors.stop(n2)
    verdicts.firewall(n1, "tcp dport 6785 reject with tcp reset")
    doctors.stop(n3)
    doctors.restart(n2)
    finding = wait_finding(n2, "tcp", f"{n1.address}: connection refused")
    assert (finding["command"], finding["where"]) == ("weftctl doctor", n1.address)
    follow_hint(n1, "tcp", "TCP 6785 from", "tcp dport 6785 accept", but=("status", "tunnel"))


def test_tcp_port_is_closed_outbound(cluster):
    n2 = cluster.nodes[1]
    verdicts.firewall(n2, "iif { lo, eth0, weft-vx } accept", policy="drop")
    wait_healthy(n2)
    verdicts.firewall(n2)
    load(n2, "iptables-legacy", "*filter\n-A OUTPUT -p tcp -m multiport --dports 6785 -j DROP\n"
         "-A INPUT -p udp -m multiport --sports 6785 -j DROP\nCOMMIT\n")
    finding = follow_hint(n2, "tcp", "TCP 6785 to", "6785 -j ACCEPT")
    assert "OUTPUT of iptables-legacy" in finding["what"]


def test_tunnel_port_is_closed(cluster):
    n1, _, n3 = cluster.nodes
    verdicts.firewall(n3, "ct state untracked accept; udp dport 6785 drop")
    assert troubles(n3) == [], "the tunnel's packets do not reach that rule"
    verdicts.firewall(n3, "ct state new accept; udp dport 6785 drop")
    assert wait_finding(n1, "tunnel", "n3 receives no packets from the other")["where"] == "n3"
    follow_hint(n3, "tunnel", "UDP 6785 from", "udp dport 6785 accept")


def test_probe_port_is_closed(cluster):
    n3 = cluster.nodes[2]
    verdicts.firewall(n3, "udp dport 6787 drop")
    follow_hint(n3, "tunnel", "UDP 6787 from", "udp dport 6787 accept")


def test_firewalld_gets_its_own_command(cluster):
    """Faked: firewalld, by rules of its shape. Its command is not run."""
    n3 = cluster.nodes[2]
    n3.nft(FIREWALLD)
    finding = wait_finding(n3, "tunnel", "firewalld drops UDP 6785")
    assert finding["command"].startswith("firewall-cmd")


def test_ufw_is_opened_by_two_commands(cluster):
    need_ufw()
    n3, changes = cluster.nodes[2], "(?i)6785.*accept|/ufw/"
    n3.run("sh", "-ec", UFW)
    first, second = (finding for finding in troubles(n3)
                     if finding["check"] in ("tcp", "tunnel") and not finding["where"])
    follow_hint(n3, first["check"], first["what"], changes, but=("tcp", "tunnel", "status"))
    follow_hint(n3, second["check"], second["what"], changes)


def test_one_path_is_lost_between_the_machines(cluster):
    n1, n2, _ = cluster.nodes
    drop_between(cluster, f"ip saddr {n1.address} ip daddr {n2.address}")
    for node, where in ((n2, "n1"), (n1, "")):
        finding = wait_finding(node, "tunnel", "n2 receives no packets from n1")
        assert (finding["command"], finding["where"]) == ("weftctl trace n1 n2", where)


def test_all_paths_are_lost_between_the_machines(cluster):
    n2 = cluster.nodes[1]
    drop_between(cluster, "")
    finding = wait_finding(n2, "tunnel", "no node can reach any other")
    assert finding["where"] == "every node"
    for node in cluster.nodes:
        doctors.run_command(node, finding["command"])
    verdicts.wait_whole(cluster.nodes)
    wait_healthy(n2)


def test_mtu_of_a_card_or_of_a_path(cluster):
    n1, n2, n3 = cluster.nodes
    mtu.cut_into_frames(cluster)
    mtu.set_card(cluster, n3, 9000)
    follow_hint(n3, "mtu", "MTU 9000", MTUS)
    cluster.underlay.nft(HOLE)
    verdicts.wait_path(n1, n3, "reachable")
    wait_finding(n2, "mtu", f"{HOLE_MTU} bytes")
    follow_hint(n1, "mtu", f"{HOLE_MTU} bytes to n2", MTUS, on=n2)


def test_advertised_address_is_not_the_source(cluster):
    """As behind a NAT."""
    n1, _, n3 = cluster.nodes
    configure(cluster, n3, ADVERTISE="172.31.113.9")
    doctors.restart(n3)
    follow_hint(n1, "status", f"at {n3.address}", "weftd.conf", on=n3)


def with_versions(node, own, theirs):
    """Faked: the versions of this agent and of n3. {this}, {next} and {far} are minor versions."""
    major, minor, _ = map(int, node.agent.status()["agent_version"].split("."))
    names = {name: f"{major}.{minor + i}" for i, name in enumerate(("this", "next", "far"))}
    peer = {"name": "n3", "facts": [{"name": "agent_version", "value": theirs.format(**names)}]}
    return doctors.fake_agent(node, agent_version=own.format(**names), peers=[peer])


def test_versions_that_are_neighbours(cluster):
    with with_versions(cluster.nodes[0], "{this}.99", "{next}.0") as place:
        assert troubles(place) == []


@pytest.mark.parametrize(("own", "theirs", "value", "is_for_n3"), [
    pytest.param("0.0.9", "0.0.9", "0.0.9", False, id="not_restarted"),
    pytest.param("{this}.99", "{far}.0", "n3", False, id="this_node_is_old"),
    pytest.param("{far}.0", "{this}.0", "n3", True, id="peer_is_old")])
def test_versions_that_differ(cluster, own, theirs, value, is_for_n3):
    n1, _, n3 = cluster.nodes
    with with_versions(n1, own, theirs) as place:
        follow_hint(n1, "versions", value, place=place, on=n3 if is_for_n3 else None, fakes={
            "systemctl restart weftd": lambda: n1.run("ln", "-sf", SOCKET, doctors.FAKE_SOCKET)})


def test_name_is_in_use(cluster):
    twin = cluster.add_node(4)
    doctors.prepare(cluster, twin, NAME="n3")
    doctors.restart(twin)
    twin.agent.wait_fault("duplicate-name")
    follow_hint(twin, "status", "name n3",
                "weftd.conf|weft-vx|10.32|forwarding|^unreachable|^blackhole")


def test_disk_of_a_member_is_copied(cluster):
    n1, n2, _ = cluster.nodes
    copy = cluster.add_node(4)
    doctors.prepare(cluster, copy, NAME="n2", PEER=f"{n1.address},{n2.address}")
    shutil.copytree(n2.root("/var/lib/weft"), copy.root("/var/lib/weft"))
    doctors.restart(copy)
    doctors.run_command(copy, wait_finding(copy, "status", "identity")["command"])
    configure(cluster, copy)
    doctors.restart(copy)
    assert copy.agent.wait_ready()["uid"] != n2.agent.status()["uid"]


def test_clock_is_ahead(cluster):
    """Faked: the clock of one agent, by a preloaded library."""
    n1, _, n3 = cluster.nodes
    n3.run("truncate", "-s", 100, "/tmp/ahead")
    preload(n3, "wall_clock")
    doctors.restart(n3)
    assert re.search(r"\b(99|10\d) s", wait_finding(n3, "clock", "behind")["what"])
    follow_hint(n1, "clock", "n3", on=n3,
                fakes={"timedatectl set-ntp true": lambda: n3.run("rm", "/tmp/ahead")})


@pytest.mark.parametrize("cluster", ["10.32.0.0/24"], indirect=True)
def test_range_is_used_up(cluster):
    follow_hint(cluster.nodes[0], "ledger", "0 of the 4", r"10\.32\.0\.0/2[34]")


def test_leader_is_missing_and_a_node_is_down(cluster):
    n1, n2, n3 = cluster.nodes
    n1.agent.kill()
    n2.agent.wait_fault("leader-missing", 180)
    wait_finding(n2, "status", "leader n1")
    doctors.restart(n1)
    wait_healthy(n2)
    cluster.power_off(n3)
    wait_finding(n1, "status", "n3 is down", 180)
    doctors.run_command(n1, "weftctl forget n3")
    wait_healthy(n1)
