# SPDX-License-Identifier: Apache-2.0
"""Weft's package on fresh machines with a kernel, a systemd and a power switch of their own, all of
which have 10.0.2.15 on their first card. They get the manual's lines and a reboot. Then one is
rebooted again, one loses power, one boots with the tunnel's module forbidden, and one is purged.

The seconds from the login prompt to the first pings are printed, not judged: every instruction is
emulated, on a host with other work."""

import time

import pytest

from wefttest import NotYet, Skip, doctors, step, wait_until
from wefttest.install.blocks import UNINSTALL
from wefttest.layout import NAT_ADDRESS
from wefttest.vm import disk
from wefttest.vm.machines import BESIDE, SLOW_S, Pod, VmCluster, at_once, must_reach, package, told

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(1800)]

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


def check_boot(booted, others, what):
    """Nobody has typed anything since the boot. Returns a new pod of each booted machine."""
    def attach(machine):
        machine.agent.wait_ready()
        return Pod(machine, "pod")
    pods = at_once(attach, booted)
    must_reach([*pods, *others])
    seconds = time.monotonic() - max(machine.prompted_at for machine in booted)
    step(f"{what}: pods reach each other {seconds:.0f} s after the login prompt")
    for machine in booted:
        assert machine.run("systemctl", "show", "-P", "NRestarts", "weftd") == "0\n", (
            f"failed starts of {machine.name}'s agent")
        # A node that is denied asks again only after half a minute.
        assert "denied" not in machine.agent.log_text(True), f"{machine.name} was denied"
    return pods


def check_addresses(cluster):
    for machine in cluster.nodes:
        assert f" {NAT_ADDRESS}/" in machine.run("ip", "-4", "-o", "addr"), "no NAT's address"
        assert machine.agent.status()["underlay"] == machine.address, f"{machine.name}'s choice"


def check_without_module(machine, others):
    finding = doctors.wait_finding(machine, "modules", NO_TUNNEL, SLOW_S)
    assert "vxlan" not in machine.run("cat", "/proc/modules"), "the module is loaded"
    assert machine.agent.status()["state"] != "ready", "a node without a tunnel is ready"
    # Faked: that the module's file is missing, too. That hint needs Debian's archive.
    listed = "/lib/modules/$(uname -r)/modules.dep"
    machine.type(f"sed -i.whole /vxlan/d {listed}")
    missing = doctors.wait_finding(machine, "modules", "lacks vxlan", SLOW_S)
    assert "--reinstall linux-image" in missing["command"], f"for a missing file: {missing}"
    machine.type(f"mv {listed}.whole {listed}")
    machine.type(finding["command"])
    left = [line for line in machine.run("cat", NO_TUNNEL).splitlines(True) if line[0] != "#"]
    assert left == [FOREIGN], "what the next boot finds forbidden"
    machine.agent.wait_ready()
    pod = Pod(machine, "pod")
    must_reach([pod, *others])
    step(f"{finding['fact']} -> {finding['command']}")
    return pod


def check_managers(machine, pods):
    """Each manager takes a stranger's link, so it has looked at Weft's older ones."""
    ours = [link["ifname"] for link in machine.json("ip", "-j", "link")
            if link["ifname"].startswith(("weft-", "wf"))]
    assert len(ours) > 1, f"no tunnel, or no pod: {ours}"
    repaired = machine.agent.status()["kernel"]["repaired"]
    machine.run("tee", "/etc/systemd/network/10-all.network", stdin=CATCH_ALL)
    machine.run("tee", "-a", "/etc/systemd/networkd.conf", stdin=KEEP_ROUTES)
    for manager, ask in MANAGERS.items():
        def state(link):
            return machine.run("sh", "-c", ask, link).strip()

        def taken():
            said = state(STRANGER)
            return not any(word in said for word in ("unmanaged", "pending", "initialized")) or \
                NotYet(said)
        machine.type(f"systemctl start {manager}\n"
                     f"ip link add {STRANGER} up type vxlan id 7 dstport 4789\n"
                     f"ip addr add 203.0.113.1/24 dev {STRANGER}")
        wait_until(taken, SLOW_S, f"{manager} takes {STRANGER}", poll_s=1)
        for link in ours:
            assert "unmanaged" in (said := state(link)), f"{manager} has {link}: {said}"
        must_reach(pods)
        assert machine.agent.status()["kernel"]["repaired"] == repaired, f"repairs by {manager}"
        machine.type(f"systemctl stop '{manager}*'\nip link del {STRANGER}")
        step(f"{manager} leaves Weft's links alone")


def check_purge(machine):
    """Not restored, and not compared: the modules that the kernel has loaded."""
    machine.type("weftctl detach pod\nip netns del pod\n" + told("apt purge", UNINSTALL))
    assert sorted(machine.kernel_state() ^ machine.fresh_state) == [], "changes in the kernel"
    files = machine.type("find /etc /opt /run /usr /var -xdev -name '*weft*'")
    assert files == "", "files that are left"
    machine.type("apt-get install nftables")
    assert machine.run("nft", "list", "ruleset") == "", "rules that are left"
    step("after a purge the kernel is as before")


def play(cluster):
    n1, n2, n3 = cluster.nodes
    p1, _, _ = check_boot(cluster.nodes, [], "the first boot with Weft")
    check_addresses(cluster)
    n3.run("tee", NO_TUNNEL, stdin=FORBIDDEN + FOREIGN)
    booting = BESIDE.submit(n3.reboot)  # a boot takes long, so two go side by side
    n2.reboot()
    p2, = check_boot([n2], [p1], "n2 was rebooted")
    booting.result()
    p3 = check_without_module(n3, [p1, p2])
    cluster.power_off(n1)
    must_reach([p2, p3])
    cluster.power_on(n1)
    p1, = check_boot([n1], [p2, p3], "n1, the leader, lost power")
    check_managers(n2, [p1, p2])
    check_purge(n3)
    must_reach([p1, p2])


def test_vm():
    if reason := disk.missing():
        raise Skip(reason)
    disk.directory()
    package()
    step("Debian's disk and Weft's package are there")
    with VmCluster(3) as cluster:
        play(cluster)
