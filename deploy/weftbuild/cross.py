# SPDX-License-Identifier: Apache-2.0
"""The architecture to build for, this machine's own or arm64, and its sysroot.

A sysroot is a directory into which Debian's packages are unpacked. The image and the tarball take
their libraries from it, so the state of this machine's own does not matter. A build for arm64 is
also compiled against it. That needs no root and no chroot, and dpkg gets no second architecture.
apt reads this machine's sources and keys, and keeps its lists beside the sysroots:

  $WEFT_CROSS_CACHE, else $XDG_CACHE_HOME/weft-cross, else ~/.cache/weft-cross
    apt-ARCH/        apt's lists
    ARCH-KEY/        a sysroot; KEY changes when Debian updates one of its packages
    latest-ARCH-KEY  a link to the sysroot that was current at the link's time
"""

import contextlib
import dataclasses
import email
import functools
import glob
import os
import platform
import re
import shutil
import subprocess
import sys
import tempfile
import time

from weftbuild import caches
from weftbuild.building import BuildError

HERE = os.path.dirname(os.path.dirname(os.path.realpath(__file__)))

FOREIGN = {"arm64": "aarch64"}  # Debian's name, and the processor's
CURRENT_S = 24 * 3600  # for so long, a sysroot is used without a look for newer packages

# The hooks would act on this machine's own packages.
APT_CONF = """#clear APT::Update;
#clear APT::Architectures;
APT {{ Architecture "{arch}"; Architectures {{ "{arch}"; }}; Install-Recommends "false"; }};
Acquire::Languages "none";
Dir::State "{top}";
Dir::State::status "/dev/null";
Dir::Cache "{top}";
Dir::Cache::pkgcache "pkgcache.bin";
"""

MESON_FILE = """[binaries]
c = {cc}
musl-gcc = {musl}
ar = '{triplet}-ar'
strip = '{triplet}-strip'
objcopy = '{triplet}-objcopy'
pkgconfig = 'pkgconf'
exe_wrapper = {emulator}

[properties]
sys_root = '{root}'
pkg_config_libdir = ['{root}/usr/lib/{triplet}/pkgconfig', '{root}/usr/share/pkgconfig']

[host_machine]
system = 'linux'
cpu_family = '{cpu}'
cpu = '{cpu}'
endian = 'little'
"""


def output(*argv, **how):
    done = subprocess.run(argv, text=True, capture_output=True, check=False,
                          env={**os.environ, "LC_ALL": "C"}, **how)
    if done.returncode:
        said = done.stderr.strip().splitlines() or [f"exit code {done.returncode}"]
        raise BuildError(f"'{' '.join(argv)}' failed: {said[-1]}")
    return done.stdout


@functools.cache
def own_arch():
    if not shutil.which("dpkg"):
        raise BuildError("this is made of Debian's packages, and this machine has no dpkg: run the "
                         "command in the container of deploy/Containerfile")
    return output("dpkg", "--print-architecture").strip()


@dataclasses.dataclass(frozen=True)
class Target:
    """Target() is this machine, with its own libraries."""

    foreign: str = ""  # a key of FOREIGN
    root: str = ""  # to put before an absolute path

    @property
    def arch(self):
        return self.foreign or own_arch()

    @property
    def triplet(self):
        return f"{FOREIGN[self.foreign]}-linux-gnu"

    @property
    def meson_file(self):
        return f"{self.root}/meson.ini"

    @property
    def emulator(self):
        return [f"qemu-{FOREIGN[self.foreign]}", "-L", self.root]

    def tool(self, name):
        """gcc, or a program of binutils"""
        return f"{self.triplet}-{name}" if self.foreign else name


NATIVE = Target()


@contextlib.contextmanager
def apt(arch):
    """Yields the command apt-get for this architecture, which one process has at a time."""
    top = os.path.join(caches.root("cross"), f"apt-{arch}")
    with caches.locked(top):
        for name in ("lists/partial", "archives/partial"):
            os.makedirs(os.path.join(top, name), exist_ok=True)
        with open(os.path.join(top, "apt.conf"), "w", encoding="utf-8") as conf:
            conf.write(APT_CONF.format(arch=arch, top=top))
        command = ("apt-get", "-c", conf.name)
        try:
            output(*command, "update", "--error-on=any")
        except BuildError:
            print(f"Some lists of {arch} packages may be old: '{' '.join(command)} update' failed",
                  file=sys.stderr)
        yield command


def versions(apt_get, names):
    """NAME=VERSION of these packages and of those that they depend on."""
    plan = output(*apt_get, "install", "--simulate", *names)
    return sorted(f"{name}={version}" for name, version in
                  re.findall(r"(?m)^Inst (\S+) \((\S+)", plan))


def libraries_to_link():
    """Of "a|b", the one that this machine compiles with."""
    with open(os.path.join(HERE, "packages"), encoding="ascii") as f:
        entries = re.findall(r"(?m)^(?:build|ebpf) +(\S+-dev)$", f.read())
    return ["libc6-dev", "musl-dev",
            *(max(entry.split("|"), key=lambda name: os.path.isdir(f"/usr/share/doc/{name}"))
              for entry in entries)]


def append(path, text):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "a", encoding="utf-8") as f:
        f.write(text)


def unpack(package, root):
    """As dpkg would, but no script runs. dpkg-query reads root/var/lib/dpkg afterwards, and
    dpkg-shlibdeps root/DEBIAN."""
    with subprocess.Popen(["dpkg-deb", "--fsys-tarfile", package], stdout=subprocess.PIPE) as deb:
        names = output("tar", "-xv", "--keep-directory-symlink", "--no-same-owner",
                       "--quoting-style=literal", "-C", root, stdin=deb.stdout)
    if deb.returncode:
        raise BuildError(f"dpkg-deb cannot unpack {package}")
    output("dpkg-deb", "--control", package, f"{package}.d")
    parts = {}
    for name in {"control", "md5sums", "symbols", "shlibs"} & set(os.listdir(f"{package}.d")):
        with open(f"{package}.d/{name}", encoding="utf-8") as f:
            parts[name] = f.read()
    fields = email.message_from_string(parts["control"])
    name = fields["Package"] + f":{fields['Architecture']}" * (fields["Multi-Arch"] == "same")
    append(f"{root}/var/lib/dpkg/status", f"Status: install ok installed\n{parts['control']}\n")
    append(f"{root}/var/lib/dpkg/info/{name}.md5sums", parts.get("md5sums", ""))
    append(f"{root}/var/lib/dpkg/info/{name}.list",
           "".join(f"{path[1:].rstrip('/') or '/.'}\n" for path in names.splitlines()))
    for name in ("symbols", "shlibs"):
        append(f"{root}/DEBIAN/{name}", parts.get(name, ""))


def keep_links_inside(root):
    """An absolute link would lead to this machine's files."""
    for directory, directories, files in os.walk(root):
        for link in (os.path.join(directory, name) for name in directories + files):
            if os.path.islink(link) and os.path.isabs(goal := os.readlink(link)):
                os.unlink(link)
                os.symlink(os.path.relpath(root + goal, directory), link)


def write_compiler_files(out, target):
    """The compiler would prefer the C library of libc6-dev-arm64-cross, which a machine may have
    or lack. The sysroot's path must not get into a program, nor into its build id."""
    root, triplet, cpu = target.root, target.triplet, FOREIGN[target.foreign]
    with open(f"{out}/usr/lib/{cpu}-linux-musl/musl-gcc.specs", encoding="ascii") as f:
        append(f"{out}/musl.specs", f.read().replace("/usr/", f"{root}/usr/"))
    gcc = [target.tool("gcc"), f"--sysroot={root}", f"-ffile-prefix-map={root}="]
    cc = [*gcc, f"-B{root}/usr/lib/{triplet}/", "-nostdinc", "-iwithprefix", "include",
          "-idirafter", f"{root}/usr/include/{triplet}", "-idirafter", f"{root}/usr/include"]
    append(f"{out}/meson.ini", MESON_FILE.format(
        cc=cc, musl=[*gcc, f"-specs={root}/musl.specs"], emulator=target.emulator, root=root,
        triplet=triplet, cpu=cpu))


def make_sysroot(target, apt_get, packages):
    with caches.appearing(target.root) as out, tempfile.TemporaryDirectory() as scratch:
        output(*apt_get, "download", *packages, cwd=scratch)
        for name in ("bin", "lib", "lib64", "sbin"):
            os.makedirs(f"{out}/usr/{name}")
            os.symlink(f"usr/{name}", f"{out}/{name}")
        append(f"{out}/var/lib/dpkg/info/format", "1\n")
        for package in sorted(glob.glob(f"{glob.escape(scratch)}/*.deb")):
            unpack(package, out)
        keep_links_inside(os.path.realpath(out))
        if target.foreign:
            write_compiler_files(out, target)


def with_sysroot(screen, target, max_age_s=CURRENT_S):
    """The target with a sysroot, which is downloaded if it is missing or Debian has updated it."""
    top, names = os.path.realpath(caches.root("cross")), libraries_to_link()

    def key(*words):
        return f"{target.arch}-{caches.key(' '.join(words), [os.path.realpath(__file__)])}"

    release = platform.freedesktop_os_release()["PRETTY_NAME"]
    latest = f"{top}/latest-{key(release, *names)}"
    if os.path.isdir(latest) and time.time() - os.lstat(latest).st_mtime < max_age_s:
        return Target(target.foreign, os.path.realpath(latest))
    with apt(target.arch) as apt_get:
        packages = versions(apt_get, names)
        target = Target(target.foreign, f"{top}/{key(*packages)}")
        if not os.path.isdir(target.root):
            screen.step(f"unpacking {len(packages)} {target.arch} packages into {target.root}")
            make_sysroot(target, apt_get, packages)
        output("ln", "-sfn", os.path.basename(target.root), latest)
    return target


def target_of(screen, arch):
    """What is needed to compile: for another architecture, the cross compiler and the sysroot."""
    if arch in (None, own_arch()):
        return NATIVE
    if arch not in FOREIGN:
        raise BuildError(f"this machine cannot build for {arch}: name one of "
                         + ", ".join(sorted({own_arch(), *FOREIGN})))
    subprocess.run([os.path.join(HERE, "install-packages"), "cross"], stdout=sys.stderr, check=True)
    return with_sysroot(screen, Target(arch))


def add_option(parser):
    parser.add_argument("--arch", help="amd64 or arm64 (this machine's)")
