# SPDX-License-Identifier: Apache-2.0
"""Debian's kernels for guest.py. The package is unpacked once and never installed.

  $WEFT_VM_CACHE, else $XDG_CACHE_HOME/weft-vm, else ~/.cache/weft-vm
    kernels/NAME-KEY    the kernel as `image`, and lib/modules/VERSION
"""

import glob
import lzma
import os
import re
import shutil
import struct
import subprocess
import tempfile

from weftbuild import caches
from wefttest import Skip

NAMES = ("6.1", "6.12")
OLDEST, ITS_RELEASE = "5.10", "bullseye"  # only for searches, since Debian may withdraw it
KNOWN = (OLDEST, *NAMES)
DEFAULT = os.environ.get("WEFT_VM_KERNEL", "6.12")
NEEDED = ("qemu-system-x86_64", "busybox", "depmod", "modprobe", "apt-get", "dpkg-deb", "zstd")
# The modules that a guest can use. Nearly all others are drivers of hardware.
MODULES = re.compile(r"(arch|crypto|lib|net(?!/(bluetooth|mac80211|wireless|sunrpc|ceph))|"
                     r"fs/(9p|netfs|fscache|overlayfs)|drivers/(virtio|char|net/(vxlan|wireguard)))"
                     r"/|drivers/net/[^/]*$|drivers/block/loop|fs/(ext4|jbd2|mbcache)|"
                     r"drivers/(net/ethernet/intel/e1000|ptp/ptp\.|pps/pps_core)")
SIGNED = b"~Module signature appended~\n"


def output(*argv, cwd=None):
    done = subprocess.run(argv, cwd=cwd, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    if done.returncode:
        words = done.stderr.strip().splitlines() or [f"exit code {done.returncode}"]
        raise Skip(f"no kernel for the virtual machine: '{' '.join(argv)}' failed: {words[-1]}")
    return done.stdout


def use_release(release, directory):
    """Returns options that make apt see this release, from the machine's mirror, and no other."""
    mirror = output("apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian").split()
    if not mirror:
        raise Skip(f"apt knows no mirror of Debian, from which to get {release}")
    write_file(f"{directory}/sources.list", f"deb {mirror[0]} {release} main\n".encode())
    os.mkdir(f"{directory}/lists")
    options = [f"-oDir::Etc::SourceList={directory}/sources.list", "-oDir::Etc::SourceParts=-",
               f"-oDir::State::Lists={directory}/lists", f"-oDir::Cache={directory}",
               f"-oDir::State::status={os.devnull}"]
    output("apt-get", *options, "update")
    return options


def download(name, directory):
    """A release's own kernel is behind the second package, and a newer one behind the first. The
    cloud kernels cannot mount the host's files (9p)."""
    options = use_release(ITS_RELEASE, directory) if name == OLDEST else []
    known = output("apt-cache", *options, "depends", f"linux-image-{name}-amd64",
                   "linux-image-amd64")
    if not (found := re.search(rf"Depends: (linux-image-{re.escape(name)}\.\S+)", known)):
        raise Skip(f"this release of the distribution has no package of Linux {name}")
    output("apt-get", *options, "download", found[1], cwd=directory)
    return glob.glob(os.path.join(directory, "*.deb"))[0]


def read_file(path):
    with (lzma.open if path.endswith(".xz") else open)(path, "rb") as f:
        return f.read()


def uncompressed(image):
    """The ELF file in an x86 kernel: Documentation/arch/x86/boot.rst of Linux. QEMU starts it
    directly, and an emulated processor would need seconds to unpack it."""
    if image[0x202:0x206] != b"HdrS":
        return image
    offset, length = struct.unpack_from("<II", image, 0x248)
    payload = image[(image[0x1f1] + 1) * 512 + offset:][:length - 4]
    if payload.startswith(b"\xfd7zXZ"):
        return lzma.decompress(payload)
    return subprocess.run(["zstd", "-d"], input=payload, stdout=subprocess.PIPE, check=True).stdout


def unsigned(module):
    """To check a signature takes an emulated processor longer than to load the module."""
    if not module.endswith(SIGNED):
        return module
    end = len(module) - len(SIGNED)
    return module[:end - 12 - int.from_bytes(module[end - 4:end], "big")]


def write_file(path, data):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as f:
        f.write(data)


def unpack(package, scratch, out):
    output("dpkg-deb", "-x", package, scratch)
    image, = glob.glob(f"{scratch}/boot/vmlinuz-*")
    write_file(f"{out}/image", uncompressed(read_file(image)))
    version = image.rpartition("/vmlinuz-")[2]
    old, = glob.glob(f"{scratch}/lib/modules/*") or glob.glob(f"{scratch}/usr/lib/modules/*")
    new = f"{out}/lib/modules/{version}"
    for name in filter(MODULES.match, glob.glob("**/*.ko*", root_dir=f"{old}/kernel",
                                                recursive=True)):
        write_file(f"{new}/kernel/{name.removesuffix('.xz')}",
                   unsigned(read_file(f"{old}/kernel/{name}")))
    for path in glob.glob(f"{old}/modules.*"):
        shutil.copy(path, new)
    output("depmod", "-b", out, version)


class Kernel:
    """`name` is one of KNOWN, or the path of any other linux-image package. Raises Skip if
    this machine cannot have the kernel."""

    def __init__(self, name=DEFAULT):
        if os.uname().machine != "x86_64":
            raise Skip(f"the virtual machine is x86_64, and this is {os.uname().machine}")
        if lacking := [program for program in NEEDED if not shutil.which(program)]:
            raise Skip(f"{', '.join(lacking)} not installed: run "
                       "deploy/packaging/install-packages qemu once")
        if name not in KNOWN and not os.path.isfile(name):
            raise Skip(f"kernel {name} is unknown: name {', '.join(KNOWN)} or a .deb file")
        cache = os.path.join(caches.root("vm"), "kernels")
        self.top = os.path.join(cache, f"{os.path.basename(name)}-{caches.key('', [__file__])}")
        with caches.locked(cache):  # not the lock of the disk, which takes minutes to make
            if not os.path.isdir(self.top):
                with caches.appearing(self.top) as out, \
                        tempfile.TemporaryDirectory(dir=out) as scratch:
                    unpack(download(name, scratch) if name in KNOWN else name, scratch, out)
        self.version, = os.listdir(os.path.join(self.top, "lib", "modules"))
        self.image = os.path.join(self.top, "image")

    def module_files(self, names):
        """The files of these modules and of those that they need, in the order of loading."""
        lines = output("modprobe", "-C", os.devnull, "-d", self.top, "-S", self.version,
                       "--show-depends", "-a", *names).splitlines()
        return list(dict.fromkeys(line.split()[1] for line in lines if line.startswith("insmod")))
