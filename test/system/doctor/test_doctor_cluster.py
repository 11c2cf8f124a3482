# SPDX-License-Identifier: Apache-2.0
"""Breaks each row of `weftctl doctor` that concerns several nodes, and runs the printed command. A
function's text says which breakage is faked; doctors.py says which programs are."""

import re
import shutil
import subprocess
import sys

import pytest

from wefttest import Cluster, doctors, mtu, step, verdicts
from wefttest.cluster import PROGRAM_SOURCES
from wefttest.cni import fakeagent
from wefttest.doctors import Behind, configure, follow_hint, troubles, wait_finding, wait_healthy
from wefttest.firewalls import load
from wefttest.layout import SOCKET, TOOLS
from wefttest.mtu import HOLE, HOLE_MTU

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.release, pytest.mark.cores(0.25),
              pytest.mark.time_limit(1200)]

# ufw would set the whole host's sysctls and load modules.
UFW = """sed -i 's/^IPT_SYSCTL=.*/IPT_SYSCTL=/; s/^IPT_MODULES=.*/IPT_MODULES=/' /etc/default/ufw
ufw logging off; ufw --force enable"""
FIREWALLD = """table inet firewalld { chain filter_INPUT {
    type filter hook input priority 10; ct state established,related accept; iifname lo accept
    iifname weft-vx accept; tcp dport 6785 accept; reject with icmpx admin-prohibited
}; }"""
MTUS = r"(eth0|weft-vx)\S* mtu|proto 87"


def hint_all(node, changes):
    """One firewall may be behind several findings."""
    found = [f for f in troubles(node) if f["check"] in ("tcp", "tunnel") and not f["where"]]
    for finding in found:
        follow_hint(node, finding["check"], finding["fact"], changes,
             but=() if finding is found[-1] else ("tcp", "tunnel", "status"))
    return [finding["fact"] for finding in found]


def check_tcp(rig, n1, n2, n3):
    doctors.stop(n2)
    verdicts.firewall(n1, "tcp dport 6785 reject with tcp reset")
    doctors.stop(n3)
    doctors.restart(n2)
    finding = wait_finding(n2, "tcp", f"no connection to {n1.address}: connection refused")
    assert (finding["command"], finding["where"]) == ("weftctl doctor", n1.address), "the way on"
    follow_hint(n1, "tcp", "drops TCP 6785 from", "tcp dport 6785 accept", but=("status", "tunnel"))
    doctors.restart(n3)
    verdicts.firewall(n2, "iif eth0 accept; iif weft-vx accept", policy="drop")
    wait_healthy(n2)
    verdicts.firewall(n2)
    load(n2, "iptables-legacy", "*filter\n-A OUTPUT -p tcp -m multiport --dports 6785 -j DROP\n"
         "-A INPUT -p udp -m multiport --sports 6785 -j DROP\nCOMMIT\n")
    follow_hint(n2, "tcp", "OUTPUT of iptables-legacy drops TCP 6785 to", "6785 -j ACCEPT")


def check_tunnel(rig, n1, n2, n3):
    """Faked: firewalld, by rules of its shape; its command is not run."""
    verdicts.firewall(n3, "ct state untracked accept; udp dport 6785 drop")
    assert troubles(n3) == [], "findings for a rule that the tunnel's packets do not reach"
    verdicts.firewall(n3, "ct state new accept; udp dport 6785 drop")
    assert wait_finding(n1, "tunnel", "n3 does not hear the others")["where"] == "n3", "where"
    follow_hint(n3, "tunnel", "drops UDP 6785 from", "udp dport 6785 accept")
    verdicts.firewall(n3, "udp dport 6787 drop")
    follow_hint(n3, "tunnel", "drops UDP 6787 from", "udp dport 6787 accept")
    n3.nft("delete table inet firewall\n" + FIREWALLD)
    finding = wait_finding(n3, "tunnel", "firewalld drops UDP 6785")
    assert finding["command"].startswith("firewall-cmd"), "no command of firewalld"
    n3.nft("delete table inet firewalld")
    if shutil.which("ufw"):
        wait_healthy(n3)
        n3.run("sh", "-ec", UFW)
        assert len(hint_all(n3, "(?i)6785.*accept|/ufw/")) == 2, "findings for ufw"
    else:
        step("ufw is not installed, and not tried")


def check_between(rig, n1, n2, n3):
    """The tunnel's packets are lost between the machines."""
    rig.underlay.nft("table bridge one { chain f { type filter hook forward priority 0; "
                     f"ip saddr {n1.address} ip daddr {n2.address} udp dport 6785 drop; }}; }}")
    for node, where in ((n2, "n1"), (n1, "")):
        finding = wait_finding(node, "tunnel", "n2 does not hear n1")
        assert (finding["command"], finding["where"]) == ("weftctl trace n1 n2", where), (
            f"the way on from {node.name} while other paths work")
    rig.underlay.nft("delete table bridge one")
    rig.underlay.nft("table bridge nsx { chain f { type filter hook forward priority 0; "
                     "udp dport 6785 drop; }; }")
    finding = wait_finding(n2, "tunnel", "no node hears another")
    assert finding["where"] == "every node", "where"
    for node in rig.nodes:
        doctors.run_command(node, finding["command"])
    verdicts.wait_whole(rig.nodes)
    wait_healthy(n2)
    step(f"tunnel: {finding['fact']} -> {finding['command']}")


def check_mtu(rig, n1, n2, n3):
    mtu.cut_into_frames(rig)
    mtu.set_card(rig, n3, 9000)
    follow_hint(n3, "mtu", "eth0 has MTU 9000", MTUS)
    rig.underlay.nft(HOLE)
    verdicts.wait_path(n1, n3, "reachable")
    wait_finding(n2, "mtu", f"only {HOLE_MTU} bytes to n")
    follow_hint(n1, "mtu", f"only {HOLE_MTU} bytes to n2", MTUS, on=n2)


def check_underlay(rig, n1, n2, n3):
    """n3 names an address that its packets do not come from, as behind a NAT."""
    configure(rig, n3, ADVERTISE="203.0.113.9")
    doctors.restart(n3)
    follow_hint(n1, "status", f"sees it at {n3.address}", "weftd.conf", on=n3)


def check_versions(rig, n1, n2, n3):
    """Faked: other versions, by a canned answer that lasts until the restart."""
    place = Behind(n1, "", "env", "WEFT_SOCKET=/tmp/socket")
    major, minor, _ = map(int, n1.agent.status()["agent_version"].split("."))

    def answer_as(own, theirs):
        n1.run("sh", "-c", "rm -f /tmp/canned; ln -sf canned /tmp/socket")
        peer = {"name": "n3", "facts": [{"name": "agent_version", "value": theirs}]}
        return fakeagent.FakeAgent(n1.root("/tmp/canned"), fakeagent.answers(
            status={"state": "ready", "agent_version": own, "peers": [peer]}))

    upgrade = {"systemctl restart weftd": lambda: n1.run("ln", "-sf", SOCKET, "/tmp/socket")}
    with answer_as(f"{major}.{minor}.99", f"{major}.{minor + 1}.0"):
        assert troubles(place) == [], "findings for neighbouring versions"
    with answer_as("0.0.9", "0.0.9"):
        follow_hint(n1, "versions", "is installed", place=place, fakes=upgrade)
    with answer_as(f"{major}.{minor}.99", f"{major}.{minor + 2}.0"):
        follow_hint(n1, "versions", "n3 runs weftd", place=place, fakes=upgrade)
    with answer_as(f"{major}.{minor + 2}.0", f"{major}.{minor}.0"):
        follow_hint(n1, "versions", "n3 runs weftd", place=place, fakes=upgrade, on=n3)


def check_identity(rig, n1, n2, n3):
    joined = "weftd.conf|weft-vx|10.32|forwarding|^unreachable|^blackhole"
    twin = rig.add_node(4)
    doctors.prepare(rig, twin, NAME="n3")
    doctors.restart(twin)
    follow_hint(twin, "status", "two machines have the name n3", joined)
    copy = rig.add_node(5)
    doctors.prepare(rig, copy, NAME="n2", PEER=f"{n1.address},{n2.address}")
    shutil.copytree(n2.root("/var/lib/weft"), copy.root("/var/lib/weft"))
    doctors.restart(copy)
    found = doctors.wait_finding(copy, "status", "has this node's identity")
    doctors.run_command(copy, found["command"])
    doctors.configure(rig, copy)
    doctors.restart(copy)
    assert copy.agent.wait_ready()["uid"] != n2.agent.status()["uid"], "the copy has kept the key"


def check_clock(rig, n1, n2, n3):
    """Faked: the clock of one agent, by a preloaded library."""
    subprocess.run(["cc", "-shared", "-fPIC", "-o", f"{rig.tools}/wall_clock.so",
                    f"{PROGRAM_SOURCES}/wall_clock.c"], check=True)
    n3.run("truncate", "-s", 100, "/tmp/ahead")
    n3.agent.prefix = ("env", f"LD_PRELOAD={TOOLS}/wall_clock.so")
    doctors.restart(n3)
    assert re.search(r"is (99|10\d) s behind", wait_finding(n3, "clock", "behind")["fact"]), "time"
    follow_hint(n1, "clock", "the clock of n3 is", on=n3,
         fakes={"timedatectl set-ntp true": lambda: n3.run("rm", "/tmp/ahead")})


def check_ledger(rig, n1, n2, n3):
    follow_hint(n1, "ledger", "0 of the 4 blocks", r"10\.32\.0\.0/2[34]")
    n1.agent.kill()
    wait_finding(n2, "status", "the leader n1 is missing", 180)
    doctors.restart(n1)
    wait_healthy(n2)
    rig.power_off(n3)
    advice = wait_finding(n1, "status", "n3 is down", 180)["advice"]
    doctors.run_command(n1, advice.split("'")[1])
    wait_healthy(n1)


def test_doctor_cluster():
    rows = (check_tcp, check_tunnel, check_between, check_mtu, check_underlay, check_versions,
            check_identity, check_clock, check_ledger)
    for row in (row for row in rows if not [] or row.__name__ in sys.argv):
        with Cluster(3, start=False, default_via="eth0") as rig:
            small = {"RANGE": "10.32.0.0/24"} if row is check_ledger else {}
            for node in rig.nodes:
                blocks = {"BLOCKS": 2 if node is rig.nodes[0] else 1} if small else {}
                doctors.prepare(rig, node, RELAY="off", **small, **blocks)
                doctors.restart(node)
            verdicts.wait_whole(rig.nodes)
            for node in rig.nodes:
                wait_healthy(node, ("ledger",) if small else ())
            row(rig, *rig.nodes)
            step(row.__name__)
