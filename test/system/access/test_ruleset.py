# SPDX-License-Identifier: Apache-2.0
"""The rules of published ports, exits, routes, multicast and flows are kept like those of pods:
they are repaired, locked, and left alone by a restart. n1 is the front node, and n2 the home."""

import os
import re

import pytest

from wefttest import access, dual, step, traffic, wait_until
from wefttest.agent import stopped
from wefttest.front import wait_seen
from wefttest.layout import OUTSIDE
from wefttest.names import add_container
from wefttest.traffic import Dial

pytestmark = [pytest.mark.ci, pytest.mark.story, pytest.mark.cores(0.5)]

FLUSHES = 20
PORTS = range(20000, 60000)


@pytest.fixture(scope="module")
def rig():
    with dual.DualCluster(2, default_via="eth0") as made:
        made.n1, made.n2 = made.nodes
        made.nas = access.add_lan(made, "office", [made.n1])
        made.mail = add_container(made.n2, "mail", "shop")
        made.near = add_container(made.n1, "near", "shop")
        for command in ("publish 25,25/udp mail --network=shop via n1",
                        "route add default --network=shop",
                        f"route add {access.LAN} via n1 --network=shop",
                        "route add n1 --network=shop", "multicast on --network=shop",
                        "set flows on"):
            made.n1.weftctl(*command.split())
        wait_works(made)
        yield made


def wait_works(rig):
    wait_seen(rig.outside, rig.n1.address, 25, rig.mail, OUTSIDE)
    wait_seen(rig.mail, OUTSIDE, 445, rig.outside, rig.n1.address)
    access.wait_source(rig.mail, rig.nas, access.lan_address(rig.n1))
    traffic.wait_open(Dial(rig.mail, rig.n1, "tcp/22", rig.n1.overlay_address()))
    with access.join(rig.near) as listener:
        access.wait_heard(rig.mail, listener)


def rules_of(node, family="inet", *options):
    listed = node.run("nft", *options, "--stateless", "list", "table", family, "weft", check=False)
    return re.findall(r"(?m)^\t\t.* comment .*", listed.stdout)


def test_two_tables_hold_everything(rig):
    for node in rig.nodes:
        assert sorted(node.run("nft", "list", "tables").splitlines()) == [
            "table inet weft", "table netdev weft"]


def test_foreign_bits_in_the_mark_cut_nothing(rig):
    with access.foreign_bits(rig.nodes):
        wait_works(rig)


def test_restoring_conntracks_mark_cuts_nothing(rig):
    """As wg-quick does, and many hosts with two uplinks."""
    for node in rig.nodes:
        node.nft("""table inet uplinks { chain c { type filter hook prerouting priority mangle
                                                   meta mark set ct mark; }; }""")
    wait_works(rig)
    for node in rig.nodes:
        node.nft("delete table inet uplinks")


def test_restart_rewrites_no_rule(rig):
    """n1 cannot learn of its target while n2's agent is stopped. A rewritten rule would get a new
    handle."""
    before = [rules_of(node, "inet", "--handle") for node in rig.nodes]
    rig.n2.agent.stop()
    rig.n1.agent.restart()
    wait_seen(rig.outside, rig.n1.address, 25, rig.mail, OUTSIDE)
    rig.n2.agent.start()
    wait_works(rig)
    rig.n1.agent.wait_status(lambda status: "mail" in status["publications"][0]["targets"],
                             "n1 to know its target again")
    assert [rules_of(node, "inet", "--handle") for node in rig.nodes] == before


class NewFlows(traffic.Hammer):
    """Only a flow's first packet can be masqueraded, so each datagram goes to another port."""

    def run(self):
        while not self.over.wait(0.001):
            self.sock.sendto(b"!", (OUTSIDE, PORTS[self.sent % len(PORTS)]))
            self.sent += 1


def flush_under_traffic(rig):
    """Returns how many packets have left by the home's own line: with the home's address, and with
    the container's."""
    def count(name):
        listed = rig.outside.run("nft", "list", "counter", "ip", "witness", name)
        return int(re.search(r"packets (\d+)", listed)[1])
    whole = sorted(rules_of(rig.n2))
    rig.outside.nft(f"""table ip witness {{
        counter by_exit {{}}; counter masqueraded {{}}; counter bare {{}}
        chain c {{ type filter hook prerouting priority raw; meta l4proto != udp accept
                   ip saddr {rig.n1.address} counter name by_exit drop
                   ip saddr {rig.mail.address} counter name bare drop
                   ip saddr {rig.n2.address} counter name masqueraded drop; }}; }}""")
    with NewFlows(rig.mail, OUTSIDE, 0):
        for _ in range(FLUSHES):
            rig.n2.nft("flush ruleset")
            found = wait_until(lambda: rules_of(rig.n2), 30, "the table to return", poll_s=0.001)
            assert sorted(found) == whole, "the table has returned in parts"
            goal = count("by_exit") + 20
            wait_until(lambda goal=goal: count("by_exit") >= goal, 30, "the exit", poll_s=0.01)
    counts = count("masqueraded"), count("bare")
    rig.outside.nft("delete table ip witness")
    return counts


def test_exit_locks_the_table(rig):
    if tuple(map(int, re.findall(r"\d+", os.uname().release)[:2])) < (6, 9):
        pytest.skip("tables outlive their owner from Linux 6.9 on")
    assert flush_under_traffic(rig) == (0, 0)
    wait_works(rig)


def test_without_the_lock_nothing_is_masqueraded(rig):
    for node in rig.nodes:
        node.agent.restart(*node.agent.options_with("--lock-table=off"))
        wait_until(lambda node=node: "\n\tflags" not in node.run("nft", "list", "ruleset"), 30,
                   "the tables to be unlocked")
    wait_works(rig)
    masqueraded, bare = flush_under_traffic(rig)
    step(f"about {bare // FLUSHES} ms pass until the table is back")
    assert masqueraded == 0 < bare
    wait_works(rig)


def test_udp_flows_that_begin_during_a_reload_recover(rig):
    """The host's own firewall keeps conntrack and NAT at work while Weft's table is gone."""
    with (traffic.listen(rig.mail, False, "udp", 25) as target,
          traffic.listen(rig.outside, False, "udp", 446) as server,
          traffic.udp_socket(rig.outside, rig.n1.address) as visitor,
          traffic.udp_socket(rig.mail, OUTSIDE) as client):
        with stopped(rig.n1.agent):
            rig.n1.nft("""flush ruleset
                table ip host { chain c { type nat hook postrouting priority srcnat
                                          oifname "none" masquerade; }; }""")
            with traffic.listen(rig.n1, False, "udp", 25) as host:
                traffic.wait_datagram(visitor, (rig.n1.address, 25), host)
            assert traffic.wait_datagram(client, (OUTSIDE, 446), server)[0] == rig.mail.address
        traffic.wait_datagram(visitor, (rig.n1.address, 25), target)
        wait_until(lambda: traffic.wait_datagram(client, (OUTSIDE, 446), server)[0] ==
                   rig.n1.address, 10, "the flow to be masqueraded")
    rig.n1.nft("delete table ip host")


@pytest.mark.parametrize("damage", [
    "flush chain inet weft publish_ports",
    "insert rule inet weft front_leave drop",
    "flush set inet weft front_leavers",
    "add element inet weft front_spared_ports { tcp . 25 }",
    "flush table netdev weft",
])
def test_damage_is_repaired_and_logged(rig, damage):
    before = rig.n1.agent.log_text().count("by another program")
    rig.n1.nft(damage)
    wait_until(lambda: rig.n1.agent.log_text().count("by another program") > before, 30,
               "the repair")
    rig.n1.agent.status()  # the agent logs before it writes, and answers afterwards
    wait_works(rig)


def test_what_was_removed_meanwhile_goes_without_blame(rig):
    rig.n2.agent.stop()
    for command in ("publish remove 25,25/udp", "route remove default",
                    f"route remove {access.LAN}", "route remove n1",
                    "multicast off --network=shop", "set flows off"):
        rig.n1.weftctl(*command.split())
    before = rig.n2.agent.log_text().count("by another program")
    rig.n2.agent.start()
    access.wait_no_leftovers(rig.nodes)
    assert rig.n2.agent.log_text().count("by another program") == before
