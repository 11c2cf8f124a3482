# SPDX-License-Identifier: Apache-2.0
"""Types docs/install/other-linux.md on two machines that boot: one with the tarball, one from
source. Both change to the package and back under a stream of 1 kHz. The tarball also runs on a root
that has nothing but busybox: no libc, no systemd."""

import shutil
import subprocess

import pytest

from wefttest import SOURCE
from wefttest.install import boot
from wefttest.install.person import (
    SECRET,
    clone,
    lossless,
    plug_in,
    traces,
    wait_ready,
)

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(900)]

PAGE = "docs/install/other-linux.md"
PACKAGE = "apt install ./weft.deb"
UNINSTALL = "/usr/local/lib/weft/uninstall"
# $1 a pod's address, $2 busybox, $3 a token.
# Its /usr/local is too small at first. Its peer has a name, and NSS modules that are not there.
ON_BUSYBOX = """
mkdir -p /srv/bare && cd /srv/bare && mkdir -p bin dev etc proc run sys usr/local var/lib opt
cp "$2" bin/busybox && chroot . /bin/busybox --install /bin
for directory in dev proc sys; do mount --rbind /$directory $directory; done
mount -t tmpfs -o mode=755 run run
tar -xzf /root/weft.tar.gz
mount -t tmpfs -o size=1m small usr/local
if chroot . /bin/sh weft-*/install; then exit 1; fi
test -z "$(find usr/local -type f)"
umount usr/local
chroot . /bin/sh weft-*/install | sed 's/.*run: //' >command
echo '192.168.2.11 creator' >etc/hosts
echo 'hosts: myhostname resolve [!UNAVAIL=return] files dns' >etc/nsswitch.conf
chroot . /usr/local/bin/weftctl join creator "$3"
chroot . $(cat command) >log 2>&1 &
trap 'cat log >&2' EXIT
until test -S run/weft/weft.sock; do kill -0 $!; done 2>/dev/null
chroot . /usr/local/bin/weftctl status --wait 60
ip netns add pod && mkdir run/netns && mount --rbind /run/netns run/netns
chroot . /usr/local/bin/weftctl attach /run/netns/pod
ip netns exec pod ping -c 1 -w 30 "$1"
chroot . /usr/local/bin/weftctl detach /run/netns/pod
chroot . /usr/local/bin/weftctl leave --yes
kill $! && wait $!
chroot . /usr/local/lib/weft/uninstall --purge
test -z "$(find etc opt run usr var -name '*weft*')"
"""


@pytest.fixture(scope="module")
def tarball(manual, deb, tmp_path_factory):
    """With --deb, which spares a second build of the package."""
    directory = tmp_path_factory.mktemp("tarball")
    command = manual.take(PAGE, "cp").replace("deploy/", f"{SOURCE}/deploy/").replace(
        '/build)"', f'/build --deb {deb} --out .)"')
    subprocess.run(["sh", "-ec", command], cwd=directory, check=True)
    return directory / "weft.tar.gz"


def refusal(machine, command):
    done = machine.type(f"exec 2>&1\n{command}", check=False)
    assert done.returncode != 0
    return done.stdout


def assert_runs(machine, program):
    wait_ready([machine], links=1)
    machine.type(f"test /proc/{machine.unit('weftd', 'MainPID')}/exe -ef {program}")


def change_to_the_package(machine, deb, uninstall):
    machine.put(deb, "weft.deb")
    assert "would hide" in refusal(machine, PACKAGE)
    machine.type(f"{uninstall}\n{PACKAGE}")
    assert_runs(machine, "/usr/sbin/weftd")


def change_from_the_package(machine, install):
    machine.type(f"apt remove weft\n{install}\napt purge weft\nsystemctl restart weftd")
    assert_runs(machine, "/usr/local/sbin/weftd")
    assert machine.unit("weftd", "UnitFileState") == "enabled"


def test_tarball_and_source_form_a_cluster(machines, manual, tarball):
    m1, m2 = machines
    for machine in machines:
        plug_in(machine)
    clone(m2)
    m1.put(tarball, "weft.tar.gz")
    m1.type(manual.take(PAGE, "mkdir"))
    m2.type(manual.take(PAGE, "deploy/packaging/install-packages"))
    m2.type(m1.type("weftctl init 192.168.2.11").splitlines()[-1])
    wait_ready(machines)
    m1.type("test -x /opt/cni/bin/weft")


def test_tarball_uses_only_its_own_libraries(machines):
    m1, _ = machines
    maps = m1.run("cat", f"/proc/{m1.unit('weftd', 'MainPID')}/maps").splitlines()
    assert [line for line in maps if ".so" in line and "/usr/local/lib/weft/" not in line] == []


def test_upgrade_of_the_tarball(machines, manual, pods):
    with lossless(pods):
        machines[0].type(manual.take(PAGE, "mkdir"))


def test_upgrade_from_source(machines, manual, pods):
    with lossless(pods):
        machines[1].type(manual.take(PAGE, "git pull"))


def test_from_the_tarball_to_the_package_and_back(machines, deb, pods):
    m1, _ = machines
    with lossless(pods):
        change_to_the_package(m1, deb, UNINSTALL)
        assert "package is installed" in refusal(m1, "weft-tarball/install")
        change_from_the_package(m1, "weft-tarball/install")


def test_purge_of_the_tarball_without_a_reset(machines, manual, pods):
    with lossless(pods):
        machines[0].type(f"WEFT_RESET=off timeout 300 {manual.take(PAGE, UNINSTALL)}\n"
                         f"test -s {SECRET}\nweft-tarball/install")


def test_purge_of_the_only_manager_is_refused_and_changes_nothing(machines, manual, pods):
    m1, _ = machines
    with lossless(pods):
        assert "nothing was removed" in refusal(m1, manual.take(PAGE, UNINSTALL))
        assert_runs(m1, "/usr/local/sbin/weftd")


def test_from_source_to_the_package_and_back(machines, deb, pods):
    _, m2 = machines
    with lossless(pods):
        change_to_the_package(m2, deb, "ninja -C build uninstall")
        change_from_the_package(
            m2, "ninja -C build install; systemctl daemon-reload; systemctl enable weftd")


def test_uninstall_from_source_leaves_nothing(machines, manual):
    _, m2 = machines
    m2.type("weftctl detach /run/netns/pod; weftctl leave --yes")
    m2.type(manual.take(PAGE, "systemctl disable"))
    assert traces(m2) == []


def test_tarball_works_on_a_root_of_busybox(cable, machines, tarball, pods):
    if not (busybox := shutil.which("busybox")):
        pytest.skip("there is no busybox here: run deploy/packaging/install-packages image once")
    machine = boot.NspawnHost(cable, "m3")
    machine.power_on()
    plug_in(machine)
    machine.put(tarball, "weft.tar.gz")
    token = machines[0].weftctl_json("token")["token"]
    machine.run("unshare", "--mount", "bash", "-exc", ON_BUSYBOX, "bash", pods[0].address, busybox,
                token, timeout_s=boot.TYPED_S)


def test_purge_of_the_tarball_leaves_nothing(machines, manual):
    machines[0].type(manual.take(PAGE, UNINSTALL))
    assert traces(machines[0]) == []


@pytest.mark.usefixtures("cable")
def test_every_block_of_the_page_was_typed(manual):
    """release/test_machines.py types those for the RPM package."""
    assert [text for text in manual.left(PAGE) if "rpm " not in text] == []
