# SPDX-License-Identifier: Apache-2.0
"""The disk that every virtual machine starts from, made once: Debian 12 with its cloud kernel and
systemd. Weft is not on it, nor a compiler, nor the libraries that only Weft needs. NetworkManager
is there, but disabled. It serves as a Vagrant box, too: the user "vagrant" may become root.

  $WEFT_VM_CACHE, else $XDG_CACHE_HOME/weft-vm, else ~/.cache/weft-vm
    debian-KEY    disk.raw, which nobody writes to; vmlinuz and initrd.img, which QEMU starts,
                  since there is no boot loader; key, which lets root and vagrant in by ssh;
                  status, dpkg's list of its packages
"""

import functools
import glob
import os
import shutil
import subprocess

from weftbuild import caches
from wefttest import RigError

NEEDED = ("qemu-system-x86_64", "qemu-img", "mmdebstrap", "mkfs.ext4", "ssh-keygen")
SYSTEM = ("linux-image-cloud-amd64", "initramfs-tools", "systemd-sysv", "udev", "dbus", "ifupdown",
          "isc-dhcp-client", "iproute2", "iputils-ping", "kmod",
          "openssh-server", "sudo", "rsync", "network-manager")
SIZE = "4G"  # of which it takes what is used
# All that the kernel needs to find the disk: a large one takes minutes to unpack without KVM.
DRIVERS = "virtio_pci\nvirtio_blk\next4\n"
CARD = "auto eth0\niface eth0 inet dhcp\n"
SOURCE = "/srv/debian"  # all that apt knows, since the machines reach no network: see source.py
# mmdebstrap leaves this machine's name there.
LAST = f"""chroot "$1" sh -ec '
rm -f /etc/hostname /etc/resolv.conf
mkdir {SOURCE}
touch {SOURCE}/Packages
echo "deb [trusted=yes] file:{SOURCE} ./" >/etc/apt/sources.list
systemctl disable NetworkManager
cp -r /etc/skel/.ssh /root
useradd -m -s /bin/bash vagrant'"""
# It mounts the machine's /proc and /sys in there, and would leave them when it is killed.
APART = ("unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc")


def missing():
    """Why no machine can be started, in a sentence with the command; "" when one can."""
    if os.uname().machine != "x86_64":
        return f"the machines are x86_64, and this is {os.uname().machine}"
    lacking = [name for name in NEEDED if not shutil.which(name)]
    if lacking:
        return f"{', '.join(lacking)} not installed: run deploy/packaging/install-packages vm once"
    return ""


def must_run(log, *argv):
    if subprocess.run(argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log).returncode:
        log.seek(0)
        raise RigError(f"{argv[0]} could not make the disk:\n{log.read()[-2000:]}")


def write_first(top, dial):
    """Files that are there before the packages come."""
    for name, text in {"etc/initramfs-tools/conf.d/small": "MODULES=list\n",
                       "usr/share/initramfs-tools/modules.d/small": DRIVERS,
                       "etc/network/interfaces.d/eth0": CARD,
                       "etc/sudoers.d/vagrant": "vagrant ALL=(ALL) NOPASSWD: ALL\n",
                       "etc/skel/.ssh/authorized_keys": dial}.items():
        path = os.path.join(top, name)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "w", encoding="ascii") as f:
            f.write(text)


def make(out):
    root, first, key, disk = (os.path.join(out, name) for name in
                              ("root", "first", "key", "disk.raw"))
    with open(os.path.join(out, "log"), "w+", encoding="utf-8", errors="replace") as log:
        must_run(log, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "weft-vm", "-f", key)
        with open(f"{key}.pub", encoding="ascii") as f:
            write_first(first, f.read())
        must_run(log, *APART, "mmdebstrap", "--variant=minbase",
                 f"--include={','.join(SYSTEM)}",
                 f"--essential-hook=copy-in {first}/etc {first}/usr /",
                 f"--customize-hook={LAST}", "bookworm", root)
        for name in ("vmlinuz", "initrd.img"):
            found, = glob.glob(os.path.join(root, "boot", f"{name}-*"))
            shutil.copyfile(found, os.path.join(out, name))
        shutil.copy(os.path.join(root, "var/lib/dpkg/status"), out)
        must_run(log, "truncate", "-s", SIZE, disk)
        must_run(log, "mkfs.ext4", "-q", "-d", root, disk)
    shutil.rmtree(root)
    shutil.rmtree(first)


@functools.cache
def directory():
    """Where the disk and the kernel are; makes them first if need be."""
    cache = caches.root("vm")
    made = os.path.join(cache, f"debian-{caches.key('', [__file__])}")
    with caches.locked(cache):
        if not os.path.isdir(made):
            with caches.appearing(made) as out:
                make(out)
    return made


def path(name):
    return os.path.join(directory(), name)


def copy(target):
    """A disk of a machine's own, which holds only what differs."""
    subprocess.run(["qemu-img", "create", "-q", "-f", "qcow2", "-F", "raw", "-b",
                    path("disk.raw"), target], check=True)
