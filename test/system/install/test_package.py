# SPDX-License-Identifier: Apache-2.0
"""The life of the Debian package on two machines that boot: installed without settings, set and
rebooted, upgraded, removed and installed again under a stream of 1 kHz, and purged: on the leader,
in a chroot, on a node of Kubernetes, and long after its libraries have gone."""

import pytest

from wefttest.install import boot
from wefttest.install.person import READY_S, SECRET, lossless, plug_in, traces, wait_ready

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(900)]

CONF, PURGE_PROGRAM = "/etc/weft/weftd.conf", "/usr/libexec/weft-purge"
DROP_INS = "/etc/systemd/system/weftd.service.d"
# The machines inherit this host's dpkg.cfg, which may answer dpkg's questions for us.
INSTALL = "apt install -o Dpkg::Options::=--refuse-confold,confnew,confdef ./weft.deb"
# The same programs under a higher version, each with one more byte, and other sample settings.
REPACK = """
dpkg-deb --raw-extract weft.deb next
sed -i 's/^Version: .*/&+1/' next/DEBIAN/control
for file in sbin/weftd sbin/weft-docker libexec/cni/weft; do echo >>next/usr/$file; done
echo '# New in this version.' >>"$(find next -name weftd.conf)"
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


def reboot(machine):
    machine.power_off()
    machine.power_on()
    plug_in(machine)


def assert_idle(machine):
    wanted = {"UnitFileState": "enabled", "ActiveState": "inactive", "Result": "success",
              "NRestarts": "0"}
    assert {key: machine.unit("weftd", key) for key in wanted} == wanted
    assert "is not in a cluster" in machine.run("journalctl", "--boot", "--unit=weftd")
    machine.type("test ! -e /var/lib/weft -a ! -e /run/weft -a ! -e /etc/cni")


def assert_back_with_its_pod(machine):
    wait_ready([machine], links=1)
    assert len(machine.weftctl_json("pods")["pods"]) == 1


def test_agent_is_idle_without_settings(deb, machines):
    for machine in machines:
        machine.put(deb, "weft.deb")
        assert "failed" not in machine.type(f"{INSTALL} 2>&1")
    assert_idle(machines[0])
    reboot(machines[0])
    assert_idle(machines[0])


def test_cluster_is_ready_after_a_reboot(machines):
    """m2 has its state in another directory, and already has /opt/cni/bin."""
    m1, m2 = machines
    plug_in(m2)
    m2.type(f"""echo ' WEFT_STATE = "/var/lib/other"' >>{CONF}
                mkdir {DROP_INS}
                printf '[Service]\\nReadWritePaths=-/var/lib/other\\n' >{DROP_INS}/state.conf
                systemctl daemon-reload
                mkdir -p /opt/cni/bin; cp /bin/true /opt/cni/bin/portmap""")
    m2.type(m1.type("weftctl init 192.168.2.11").splitlines()[-1])
    for machine in machines:
        reboot(machine)
    wait_ready(machines)


def test_files_are_where_runtimes_and_firewalls_look(machines):
    m1, m2 = machines
    m1.type("test -x /usr/lib/cni/weft -a ! -e /opt/cni; ! grep portmap /etc/cni/net.d/*")
    m1.type("test -f /etc/ufw/applications.d/weft -a -f /usr/lib/firewalld/services/weft.xml")
    m2.type("test -x /opt/cni/bin/weft")
    network = m2.run("cat", "/etc/cni/net.d/10-weft.conflist")
    assert "portMappings" in network and "portmap" not in network


def test_upgrade_replaces_all_running_programs(machines, pods):
    """`init` and `join` have written to the settings, and nobody is there to answer dpkg."""
    with lossless(pods):
        for machine in machines:
            settings = machine.run("cat", CONF)
            machine.type(f"{AS_DOCKER}\n{REPACK}\n{INSTALL} </dev/null")
            assert machine.run("cat", CONF) == settings
            assert machine.unit("weft-fast", "ActiveState") == "active"
            wait_ready([machine], links=1)
            machine.type(AS_DOCKER)
            machine.type(f"""dpkg-query -W weft | grep '+1$'
                             cmp /proc/{machine.unit("weftd", "MainPID")}/exe /usr/sbin/weftd
                             cmp /usr/lib/cni/weft /usr/libexec/cni/weft
                             test ! -e {PURGE_PROGRAM}""")


def test_remove_and_install_again(machines, pods):
    _, m2 = machines
    with lossless(pods):
        m2.type("apt remove weft; test ! -e /usr/sbin/weftd")
        assert m2.unit("weftd", "ActiveState") == "inactive"
        m2.type(f"{INSTALL}; test ! -e {PURGE_PROGRAM}")
        assert_back_with_its_pod(m2)


def test_purge_without_a_reset_leaves_the_node_as_it_is(machines, pods):
    _, m2 = machines
    before = m2.run("cat", CONF, SECRET)
    with lossless(pods):
        assert "pods stay" in m2.type("WEFT_RESET=off apt purge weft 2>&1")
        assert m2.run("cat", CONF, SECRET) == before
        m2.type(INSTALL)
        assert_back_with_its_pod(m2)


def test_purge_in_a_chroot_spares_the_running_system(machines, pods):
    """The agent is down just then, so nothing but the purge's own care protects the pods."""
    _, m2 = machines
    with lossless(pods):
        m2.run("systemctl", "stop", "weftd")
        before = traces(m2)
        m2.run("unshare", "--mount", "sh", "-ec", IN_A_CHROOT, timeout_s=boot.TYPED_S)
        assert traces(m2) == before
        m2.run("systemctl", "start", "weftd")
        assert_back_with_its_pod(m2)


def test_purge_spares_a_node_of_kubernetes(machines, pods):
    """Faked: the DaemonSet, by the file that only its agent writes."""
    _, m2 = machines
    with lossless(pods):
        m2.type(f"""cp -a /etc/weft saved; touch /var/lib/other/kube-secret; apt purge weft
                    test ! -e /etc/weft; rm /var/lib/other/kube-secret; cp -a saved /etc/weft
                    {INSTALL}""")
        wait_ready([m2], links=1)


def assert_purge_keeps_the_ledger(leader):
    said = leader.type("apt purge weft 2>&1; ip netns del pod")
    assert "install the package again" in said and "start weftd" not in said
    assert leader.run("dpkg", "--status", "weft", check=False).returncode == 1
    assert traces(leader) == ["/etc/weft", "/var/lib/weft"]


def assert_installation_brings_it_back(leader, other_pod):
    leader.type(INSTALL)
    wait_ready([leader], links=1)
    assert leader.weftctl_json("status", "--wait", "60")["is_leader"]
    leader.add_pod("pod").run("ping", "-c", "1", "-w", READY_S, other_pod.address)


def test_purge_of_the_only_manager_finishes_and_keeps_the_ledger(machines, pods):
    """The settings name the directory of the ledger, so a forced reset must not read them."""
    m1, _ = machines
    m1.type(f"echo WEFT_STATE=/var/lib/weft >>{CONF}")
    assert_purge_keeps_the_ledger(m1)
    assert_installation_brings_it_back(m1, pods[1])


def test_purge_keeps_the_ledger_while_the_other_manager_is_down(machines, pods):
    m1, m2 = machines
    m1.type("weftctl promote m2")
    m2.type("systemctl stop weftd")
    assert_purge_keeps_the_ledger(m1)
    m2.type("systemctl start weftd")
    assert_installation_brings_it_back(m1, pods[1])


def test_purged_leader_hands_the_ledger_over(machines):
    m1, m2 = machines
    m1.type("apt purge weft")
    assert m2.weftctl_json("status", "--wait", "60")["is_leader"]
    assert traces(m1) == []


def test_purge_works_after_a_reboot_and_without_the_libraries(machines):
    _, m2 = machines
    m2.type("apt remove weft; rm /usr/lib/*/lib{uv,cjson,sodium,protobuf-c}.so.*")
    m2.run("rm", "-r", DROP_INS)
    reboot(m2)
    m2.type("apt purge weft; test ! -e /var/lib/other -a -e /opt/cni/bin/portmap")
    assert traces(m2) == []
