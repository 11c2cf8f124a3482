# SPDX-License-Identifier: Apache-2.0
"""Types docs/install/other-linux.md on two machines that boot: one with the tarball, one from
source. Both change to the package and back under a stream of 1 kHz. The tarball also runs on a root
that has nothing but busybox: no libc, no systemd."""

import os
import shutil
import tempfile

import pytest

from weftbuild import building, packing
from wefttest import Skip, step
from wefttest.install import boot, built
from wefttest.install.blocks import Manual
from wefttest.install.person import (
    SECRET,
    attach,
    clone,
    copy_secret,
    must_be_clean,
    must_be_ready,
    must_lose_nothing,
    plug_in,
)

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(1500)]

HERE = os.path.dirname(os.path.abspath(__file__))

PAGE = "docs/install/other-linux.md"
PACKAGE = "apt install -o Dpkg::Options::=--force-confold ./weft.deb"
BUSYBOX = shutil.which("busybox") or "/bin/busybox"
# Its /usr/local is too small at first. Its peer has a name, and NSS modules that are not there.
ON_BUSYBOX = f"""
mkdir -p /srv/bare && cd /srv/bare && mkdir -p bin dev etc proc run sys usr/local var/lib opt
cp {BUSYBOX} bin/ && chroot . /bin/busybox --install /bin
for directory in dev proc sys; do mount --rbind /$directory $directory; done
mount -t tmpfs -o mode=755 run run
tar -xzf /root/weft.tar.gz
mount -t tmpfs -o size=1m small usr/local
if chroot . /bin/sh weft-*/install; then exit 1; fi
test -z "$(find usr/local -type f)"
umount usr/local
chroot . /bin/sh weft-*/install | sed 's/.*run: //' >command
echo '192.0.2.11 creator' >etc/hosts
echo 'hosts: myhostname resolve [!UNAVAIL=return] files dns' >etc/nsswitch.conf
cp -p {SECRET} etc/weft/
chroot . /usr/local/bin/weftctl join creator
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


def must_refuse(machine, command, words):
    done = machine.type(f"exec 2>&1\n{command}", check=False)
    assert done.returncode != 0 and words in done.stdout, f"{command}: {done}"


def runs(machine, program):
    must_be_ready([machine], links=1)
    machine.type(f"test /proc/$(systemctl show -P MainPID weftd)/exe -ef {program}")


def to_the_package_and_back(machine, uninstall, install):
    must_refuse(machine, PACKAGE, "would hide")
    machine.type(f"{uninstall}\n{PACKAGE}")
    runs(machine, "/usr/sbin/weftd")
    if "tarball" in install:
        must_refuse(machine, install, "package is installed")
    machine.type(f"apt remove weft\n{install}\napt purge weft\nsystemctl restart weftd")
    runs(machine, "/usr/local/sbin/weftd")
    assert machine.run("systemctl", "is-enabled", "weftd", check=False).stdout == "enabled\n", (
        "the unit after the old package was purged")


def start(m1, m2):
    m2.type(m1.type("weftctl init 192.0.2.11").splitlines()[-1])
    must_be_ready([m1, m2])
    m1.type("""test -x /opt/cni/bin/weft; pid=$(systemctl show -P MainPID weftd)
               ! grep '\\.so' /proc/$pid/maps | grep -v /usr/local/lib/weft/""")


def on_busybox(cable, creator, tarball, address):
    if not os.path.exists(BUSYBOX):
        raise Skip("all else passed, but there is no busybox here: deploy/install-packages image")
    machine = boot.Machine(cable, "m3")
    machine.power_on()
    plug_in(machine)
    machine.put(tarball, "weft.tar.gz")
    machine.run("mkdir", "/etc/weft")
    copy_secret([creator, machine])
    machine.run("unshare", "--mount", "bash", "-exc", ON_BUSYBOX, "bash", address,
                timeout_s=boot.TYPED_S)
    step("installed, joined, reached and purged on a root of busybox")


def play(cable, manual, deb, tarball):
    m1, m2 = (boot.Machine(cable, name) for name in ("m1", "m2"))
    for machine in (m1, m2):
        machine.power_on()
        plug_in(machine)
    clone(m2)
    m1.put(tarball, "weft.tar.gz")
    unpack = manual.take(PAGE, "mkdir")
    m1.type(unpack)
    m2.type(manual.take(PAGE, "deploy/install-packages"))
    start(m1, m2)
    pods = [attach(m1), attach(m2)]
    for machine in (m1, m2):
        machine.put(deb, "weft.deb")
    purge = manual.take(PAGE, "/usr/local/lib/weft/uninstall")
    for what, act in {
        "an upgrade of the tarball": lambda: m1.type(unpack),
        "an upgrade from source": lambda: m2.type(manual.take(PAGE, "git pull")),
        "tarball, package, tarball": lambda: to_the_package_and_back(
            m1, "/usr/local/lib/weft/uninstall", "weft-tarball/install"),
        "the tarball's purge without a reset": lambda: m1.type(
            f"WEFT_RESET=off timeout 300 {purge}\ntest -s {SECRET}\nweft-tarball/install"),
        "source, package, source": lambda: to_the_package_and_back(
            m2, "ninja -C build uninstall",
            "ninja -C build install; systemctl daemon-reload; systemctl enable weftd"),
    }.items():
        must_lose_nothing(pods, what, act)
    m2.type("weftctl detach /run/netns/pod; weftctl leave --yes")
    m2.type(manual.take(PAGE, "systemctl disable"))
    must_be_clean(m2)
    on_busybox(cable, m1, tarball, pods[0].address)
    m1.type(purge)
    must_be_clean(m1)


def test_installing():
    if reason := boot.why_not():
        raise Skip(reason)
    manual, deb = Manual(), built.deb()
    # With --deb, which spares a second build of the package.
    build = manual.take(PAGE, "cp").replace("deploy/", f"{building.ROOT}/deploy/").replace(
        '/build)"', f'/build --deb {deb} --out .)"')
    with tempfile.TemporaryDirectory() as scratch, boot.Cable() as cable:
        packing.output("env", "-C", scratch, shutil.which("sh"), "-ec", build)
        play(cable, manual, deb, os.path.join(scratch, "weft.tar.gz"))
    assert manual.left(PAGE) == [], "blocks that nobody types"
