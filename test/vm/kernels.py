# SPDX-License-Identifier: Apache-2.0
"""Debian's kernels for guest.py. The package is unpacked once and never installed.

  $WEFT_VM_CACHE, else $XDG_CACHE_HOME/weft-vm, else ~/.cache/weft-vm
    kernel-NAME-KEY    boot/vmlinuz-VERSION and lib/modules/VERSION
"""

import glob
import os
import re
import shutil
import subprocess

import rigpath  # noqa: F401 - test/rig's modules
import kept
from check import Skip

# Not the cloud kernels: they cannot mount the host's files (9p).
PACKAGES = {"6.1": "linux-image-amd64", "6.12": "linux-image-6.12-amd64"}
DEFAULT = os.environ.get("WEFT_VM_KERNEL", "6.12")
NEEDED = ("qemu-system-x86_64", "busybox", "depmod", "modprobe", "apt-get", "dpkg-deb")
# Three quarters of the package, and of the time that depmod takes.
HARDWARE = ("sound", "drivers/gpu", "drivers/media", "drivers/scsi", "drivers/infiniband",
            "drivers/usb", "drivers/staging", "drivers/iio", "drivers/net/ethernet",
            "drivers/net/wireless")


def output(*argv, cwd=None):
    done = subprocess.run(argv, cwd=cwd, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    if done.returncode:
        words = done.stderr.strip().splitlines() or [f"exit code {done.returncode}"]
        raise Skip(f"no kernel for the virtual machine: '{' '.join(argv)}' failed: {words[-1]}")
    return done.stdout


def download(name, directory):
    found = re.search(r"Depends: (linux-image-\S+)", output("apt-cache", "depends", PACKAGES[name]))
    if not found:
        raise Skip(f"apt does not know {PACKAGES[name]}: run apt-get update")
    output("apt-get", "download", found[1], cwd=directory)
    return glob.glob(os.path.join(directory, "*.deb"))[0]


def unpack(package, directory):
    output("dpkg-deb", "-x", package, directory)
    modules, = glob.glob(os.path.join(directory, "lib", "modules", "*"))
    for name in HARDWARE:
        shutil.rmtree(os.path.join(modules, "kernel", name), ignore_errors=True)
    output("depmod", "-b", directory, os.path.basename(modules))


class Kernel:
    """`name` is a key of PACKAGES, or the path of any other linux-image package. Raises Skip if
    this machine cannot have the kernel."""

    def __init__(self, name=DEFAULT):
        if os.uname().machine != "x86_64":
            raise Skip(f"the virtual machine is x86_64, and this is {os.uname().machine}")
        if lacking := [program for program in NEEDED if not shutil.which(program)]:
            raise Skip(f"{', '.join(lacking)} not installed: run deploy/install-packages vm once")
        if name not in PACKAGES and not os.path.isfile(name):
            raise Skip(f"kernel {name} is unknown: name {', '.join(PACKAGES)} or a .deb file")
        cache = kept.root("vm")
        self.top = os.path.join(cache,
                                f"kernel-{os.path.basename(name)}-{kept.key('', [__file__])}")
        with kept.locked(cache):
            if not os.path.isdir(self.top):
                with kept.appearing(self.top) as out:
                    unpack(download(name, out) if name in PACKAGES else name, out)
                    for package in glob.glob(os.path.join(out, "*.deb")):
                        os.unlink(package)
        self.version, = os.listdir(os.path.join(self.top, "lib", "modules"))
        self.image = os.path.join(self.top, "boot", f"vmlinuz-{self.version}")

    def module_files(self, names):
        """The files of these modules and of those that they need, in the order of loading."""
        lines = output("modprobe", "-C", os.devnull, "-d", self.top, "-S", self.version,
                       "--show-depends", "-a", *names).splitlines()
        return list(dict.fromkeys(line.split()[1] for line in lines if line.startswith("insmod")))
