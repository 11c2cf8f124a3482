# SPDX-License-Identifier: Apache-2.0
"""The life of the Debian package on two machines that boot: installed without settings, set and
rebooted, upgraded, removed and installed again under a stream of 1 kHz, and purged: on the leader,
in a chroot, on a node of Kubernetes, and long after its libraries have gone."""

import os

import pytest

from wefttest import Skip, step
from wefttest.install import boot, built
from wefttest.install.person import (
    SECRET,
    attach,
    must_be_clean,
    must_be_ready,
    must_lose_nothing,
    plug_in,
    traces,
)

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(1200)]

HERE = os.path.dirname(os.path.abspath(__file__))

CONF, KEPT = "/etc/weft/weftd.conf", "/usr/libexec/weft-purge"
DROP_INS = "/etc/systemd/system/weftd.service.d"
INSTALL = "apt install -o Dpkg::Options::=--force-confold ./weft.deb"
# The same programs under a higher version, each with one more byte.
REPACK = """
dpkg-deb --raw-extract weft.deb next
sed -i 's/^Version: .*/&+1/' next/DEBIAN/control
for file in sbin/weftd sbin/weft-docker libexec/cni/weft; do echo >>next/usr/$file; done
rm next/DEBIAN/md5sums
dpkg-deb -Znone --build next weft.deb
rm -r next
"""
# A copy of the machine's disk, with the machine's own /run, as a rescue system mounts it.
IN_A_CHROOT = """
mkdir -p /tmp/chroot && cd /tmp/chroot && mkdir changes spare root
mount -t overlay -o lowerdir=/,upperdir=changes,workdir=spare chroot root
for directory in proc run dev; do mount --rbind /$directory root/$directory; done
chroot root dpkg --purge weft
test ! -e root/var/lib/other -a ! -e root/etc/weft -a ! -e root/usr/lib/cni/weft
"""
# Docker's calls for one link, through the socket unit and the driver's sandbox.
AS_DOCKER = """
for call in CreateEndpoint DeleteEndpoint; do
    curl -s --unix-socket /run/docker/plugins/weft.sock http://x/NetworkDriver.$call \\
        -d '{"NetworkID": "aaaaaaaaaaaa", "EndpointID": "bbbbbbbbbbbb"}' | grep -v Err
done
cmp /proc/$(systemctl show -P MainPID weft-docker)/exe /usr/sbin/weft-docker
/usr/libexec/netavark/weft info
"""


def unit(machine, *names):
    return [machine.run("systemctl", "show", "-P", name, "weftd").strip() for name in names]


def reboot(machine):
    machine.power_off()
    machine.power_on()
    plug_in(machine)


def must_rest(machine):
    assert (unit(machine, "UnitFileState", "ActiveState", "Result", "NRestarts") ==
            ["enabled", "inactive", "success", "0"]), "the unit without settings"
    assert "is in no cluster" in machine.run("journalctl", "--boot", "--unit=weftd"), "no reason"
    machine.type("test ! -e /var/lib/weft -a ! -e /run/weft -a ! -e /etc/cni")


def install_and_reboot(m1, m2):
    for machine in (m1, m2):
        said = machine.type(f"{INSTALL} 2>&1")
        assert "failed" not in said, said
    must_rest(m1)
    reboot(m1)
    must_rest(m1)
    step("without settings the agent rests, also after a reboot")
    plug_in(m2)
    m2.type(f"""echo ' WEFT_STATE = "/var/lib/other"' >>{CONF}
                mkdir {DROP_INS}
                printf '[Service]\\nReadWritePaths=-/var/lib/other\\n' >{DROP_INS}/state.conf
                systemctl daemon-reload
                mkdir -p /opt/cni/bin; cp /bin/true /opt/cni/bin/portmap""")
    m2.type(m1.type("weftctl init 192.0.2.11").splitlines()[-1])
    for machine in (m1, m2):
        reboot(machine)
    must_be_ready([m1, m2])
    m1.type("test -x /usr/lib/cni/weft -a ! -e /opt/cni; ! grep portmap /etc/cni/net.d/*")
    m1.type("test -f /etc/ufw/applications.d/weft -a -f /usr/lib/firewalld/services/weft.xml")
    m2.type("test -x /opt/cni/bin/weft; grep portMappings /etc/cni/net.d/10-weft.conflist")
    m2.type("test $(grep -c portmap /etc/cni/net.d/10-weft.conflist) = 0")
    step("ready after a reboot, with the CNI program where runtimes look")


def must_not_be_fast(machine):
    assert (machine.run("systemctl", "show", "-p", "UnitFileState,ActiveState", "weft-fast")
            .split() == ["ActiveState=inactive", "UnitFileState=disabled"]), "weft-fast's unit"


def upgrade(machine):
    machine.type(f"{AS_DOCKER}\n{REPACK}\n{INSTALL}")
    must_not_be_fast(machine)
    must_be_ready([machine], links=1)
    machine.type(AS_DOCKER)
    pid, = unit(machine, "MainPID")
    machine.type(f"""dpkg-query -W weft | grep '+1$'; cmp /proc/{pid}/exe /usr/sbin/weftd
                     cmp /usr/lib/cni/weft /usr/libexec/cni/weft; test ! -e {KEPT}""")


def remove_and_install(machine):
    machine.type("apt remove weft; test ! -e /usr/sbin/weftd")
    assert unit(machine, "ActiveState") == ["inactive"], "the agent after a removal"
    machine.type(f"{INSTALL}; test ! -e {KEPT}")
    must_be_ready([machine], links=1)
    assert len(machine.json("weftctl", "pods", "-o", "json")["pods"]) == 1, "pods"


def purge_and_install(machine, purge, code, words):
    """A purge that must leave the node as it is."""
    before = machine.run("cat", CONF, SECRET)
    done = machine.type(f"{purge} 2>&1", check=False)
    assert done.returncode == code and words in done.stdout, f"{purge}: {done}"
    assert machine.run("cat", CONF, SECRET) == before, "settings and secret"
    machine.type(INSTALL)
    must_be_ready([machine], links=1)


def purge_in_a_chroot(machine):
    """The agent is down just then, so nothing but the purge's own care protects the pods."""
    machine.run("systemctl", "stop", "weftd")
    before = traces(machine)
    machine.run("unshare", "--mount", "sh", "-ec", IN_A_CHROOT, timeout_s=boot.TYPED_S)
    assert traces(machine) == before, "the machine after a purge in a chroot"
    machine.run("systemctl", "start", "weftd")
    must_be_ready([machine], links=1)
    assert len(machine.json("weftctl", "pods", "-o", "json")["pods"]) == 1, "pods"


def purge_beside_kubernetes(machine):
    """Faked: the DaemonSet, by the file that only its agent writes."""
    machine.type(f"""cp -a /etc/weft saved; touch /var/lib/other/kube-secret; apt purge weft
                     test ! -e /etc/weft; rm /var/lib/other/kube-secret; cp -a saved /etc/weft
                     {INSTALL}""")
    must_be_ready([machine], links=1)


def purge_much_later(machine):
    machine.type("apt remove weft; rm /usr/lib/*/lib{uv,cjson,sodium,protobuf-c}.so.*")
    machine.run("rm", "-r", DROP_INS)
    reboot(machine)
    machine.type("apt purge weft; test ! -e /var/lib/other -a -e /opt/cni/bin/portmap")
    must_be_clean(machine)
    step("purged after a reboot, without its libraries")


def test_package():
    if reason := boot.why_not():
        raise Skip(reason)
    deb = built.deb()
    with boot.Cable() as cable:
        m1, m2 = (boot.Machine(cable, name) for name in ("m1", "m2"))
        for machine in (m1, m2):
            machine.power_on()
            machine.put(deb, "weft.deb")
        install_and_reboot(m1, m2)
        pods = [attach(m1), attach(m2)]
        for what, act in {
            "an upgrade of both": lambda: [upgrade(m1), upgrade(m2)],
            "removed and installed again": lambda: remove_and_install(m2),
            "a purge without a reset": lambda: purge_and_install(
                m2, "WEFT_RESET=off apt purge weft", 0, "pods stay"),
            "a purge in a chroot": lambda: purge_in_a_chroot(m2),
            "a purge beside Kubernetes": lambda: purge_beside_kubernetes(m2),
        }.items():
            must_lose_nothing(pods, what, act)
        m1.type("apt purge weft")
        assert m2.json("weftctl", "status", "--wait", "60", "-o", "json")["is_leader"], "no leader"
        must_be_clean(m1)
        step("a purged leader hands the ledger over")
        purge_much_later(m2)
