# SPDX-License-Identifier: Apache-2.0
"""Weft's package on fresh machines with a kernel, a systemd and a power switch of their own, all of
which have 10.0.2.15 on their first card. They get the manual's lines and a reboot. Then one is
rebooted again, one loses power, one boots with the tunnel's module forbidden, and one is purged.

The seconds from the login prompt to the first pings are printed, not judged: every instruction is
emulated, on a host with other work."""

import time

import pytest

from wefttest import NotYet, doctors, step, wait_until
from wefttest.install.blocks import UNINSTALL
from wefttest.layout import NAT_ADDRESS
from wefttest.vm.machines import SLOW_S, VmCluster, at_once, from_manual, wait_all_reach

pytestmark = [pytest.mark.search("vagrant"), pytest.mark.story, pytest.mark.exclusive,
              pytest.mark.time_limit(1800)]

NO_TUNNEL = "/etc/modprobe.d/hardening.conf"
FORBIDDEN = "install vxlan /bin/false\nblacklist vxlan\n"  # as hardening guides say it
FOREIGN = "blacklist vxlan_other\n"
CATCH_ALL = "[Match]\nName=!lo\nDriver=!virtio_net\n[Network]\nDHCP=yes\n"  # all but the cards
# docs/install/linux.md: without this, networkd removes Weft's two routes that have no link.
KEEP_ROUTES = "[Network]\nManageForeignRoutes=no\n"
# $0: a link. Both print "unmanaged" among other words, or a state in which they manage it.
MANAGERS = {"systemd-networkd": 'networkctl list --no-legend "$0"',
            "NetworkManager": 'nmcli -g GENERAL.STATE device show "$0"'}
STRANGER = "other0"  # a link that the managers may have


@pytest.fixture(scope="module")
def cluster():
    with VmCluster(3) as made:
        yield made


@pytest.fixture(scope="module")
def pods():
    """The pod of each machine that has one now."""
    return {}


def assert_came_up(booted, pods):
    """Nobody has typed anything since the boot. Each of these machines gets a new pod."""
    def attach(machine):
        machine.agent.wait_ready()
        pods[machine] = machine.add_pod("pod")
    at_once(attach, booted)
    wait_all_reach(pods.values())
    seconds = time.monotonic() - max(machine.prompted_at for machine in booted)
    step(f"pods reach each other {seconds:.0f} s after the login prompt")
    for machine in booted:
        assert machine.run("systemctl", "show", "-P", "NRestarts", "weftd") == "0\n"
        # A node that is denied asks again only after half a minute.
        assert "denied" not in machine.agent.log_text(last_start_only=True)


def test_first_boot_with_weft(cluster, pods):
    assert_came_up(cluster.nodes, pods)


def test_agents_choose_the_card_that_is_not_behind_nat(cluster):
    for machine in cluster.nodes:
        assert f" {NAT_ADDRESS}/" in machine.run("ip", "-4", "-o", "addr")
        assert machine.agent.status()["underlay"] == machine.address


def test_reboot(cluster, pods):
    """A boot takes long, so n3 already boots for the next test."""
    _, n2, n3 = cluster.nodes
    n3.run("tee", NO_TUNNEL, stdin=FORBIDDEN + FOREIGN)
    del pods[n3]
    at_once(lambda machine: machine.reboot(), [n2, n3])
    assert_came_up([n2], pods)


def test_doctor_repairs_a_forbidden_module(cluster, pods):
    machine = cluster.nodes[2]
    forbidden = doctors.wait_finding(machine, "modules", NO_TUNNEL, SLOW_S)
    assert "vxlan" not in machine.run("cat", "/proc/modules")
    assert machine.agent.status()["state"] != "ready"
    # Faked: that the module's file is missing, too. That hint needs Debian's archive.
    listed = "/lib/modules/$(uname -r)/modules.dep"
    machine.type(f"sed -i.whole /vxlan/d {listed}")
    missing = doctors.wait_finding(machine, "modules", "lacks vxlan", SLOW_S)
    assert "--reinstall linux-image" in missing["command"]
    machine.type(f"mv {listed}.whole {listed}")
    machine.type(forbidden["command"])
    assert [line for line in machine.run("cat", NO_TUNNEL).splitlines(True)
            if line[0] != "#"] == [FOREIGN]
    machine.agent.wait_ready()
    pods[machine] = machine.add_pod("pod")
    wait_all_reach(pods.values())


def test_leader_loses_power(cluster, pods):
    leader = cluster.nodes[0]
    cluster.power_off(leader)
    del pods[leader]
    wait_all_reach(pods.values())
    cluster.power_on(leader)
    assert_came_up([leader], pods)


@pytest.mark.parametrize("manager", MANAGERS)
def test_network_manager_leaves_our_links_alone(cluster, pods, manager):
    """It takes a stranger's link, so it has looked at Weft's older ones."""
    def state(link):
        return machine.run("sh", "-c", MANAGERS[manager], link).strip()

    def has_taken_stranger():
        said = state(STRANGER)
        is_undecided = any(word in said for word in ("unmanaged", "pending", "initialized"))
        return NotYet(said) if is_undecided else True
    machine = cluster.nodes[1]
    ours = [link["ifname"] for link in machine.json("ip", "-j", "link")
            if link["ifname"].startswith(("weft-", "wf"))]
    assert len(ours) > 1
    repaired = machine.agent.status()["kernel"]["repaired"]
    machine.run("tee", "/etc/systemd/network/10-all.network", stdin=CATCH_ALL)
    machine.run("tee", "-a", "/etc/systemd/networkd.conf", stdin=KEEP_ROUTES)
    machine.type(f"systemctl start {manager}\n"
                 f"ip link add {STRANGER} up type vxlan id 7 dstport 4789\n"
                 f"ip addr add 203.0.113.1/24 dev {STRANGER}")
    wait_until(has_taken_stranger, SLOW_S, f"{manager} takes {STRANGER}", poll_s=1)
    assert [link for link in ours if "unmanaged" not in state(link)] == []
    wait_all_reach([pods[node] for node in cluster.nodes[:2]])
    assert machine.agent.status()["kernel"]["repaired"] == repaired
    machine.type(f"systemctl stop '{manager}*'\nip link del {STRANGER}")


def test_purge_restores_the_machine(cluster, pods):
    """Not restored, and not compared: the modules that the kernel has loaded."""
    machine = cluster.nodes[2]
    del pods[machine]
    machine.type("weftctl detach pod\nip netns del pod\n" + from_manual("apt purge", UNINSTALL))
    assert machine.kernel_state() == machine.fresh_state
    assert machine.type("find /etc /opt /run /usr /var -xdev -name '*weft*'") == ""
    machine.type("apt-get install nftables")
    assert machine.run("nft", "list", "ruleset") == ""
    wait_all_reach(pods.values())
