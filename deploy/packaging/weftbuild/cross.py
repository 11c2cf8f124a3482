# SPDX-License-Identifier: Apache-2.0
"""Selects the architecture to build for (native or arm64), and prepares its sysroot.

A sysroot is a directory into which Debian packages are unpacked. The image and the tarball take
their libraries from it, so they do not depend on the versions installed on this machine. Cross
builds are also compiled against it, which needs no root, chroot or extra dpkg architecture.
apt uses this machine's sources and keys, but keeps its package lists in our cache:

  $WEFT_CROSS_CACHE, else $XDG_CACHE_HOME/weft-cross, else ~/.cache/weft-cross
    apt-ARCH/        apt's lists
    ARCH-KEY/        a sysroot; KEY changes when Debian updates one of its packages
    latest-ARCH-KEY  a link to the newest sysroot; its mtime is the last check for updates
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

FOREIGN = {"arm64": "aarch64"}  # Debian's architecture name -> the CPU name in gcc and QEMU
CURRENT_S = 24 * 3600  # how long a sysroot is used before we check for newer packages

# "#clear" is an apt directive. It drops the host's update hooks, which would act on the host's own
# packages, and the host's list of architectures.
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
        raise BuildError("this is made of Debian's packages, and this machine has no dpkg: build "
                         "with deploy/Containerfile instead")
    return output("dpkg", "--print-architecture").strip()


@dataclasses.dataclass(frozen=True)
class Target:
    """The platform to build for. The default is this machine, with its installed libraries."""

    foreign: str = ""  # a key of FOREIGN when cross-compiling, otherwise empty
    root: str = ""  # the path of the sysroot, or empty to use this machine's files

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
        """Returns the command that runs gcc or a binutils program for this target."""
        return f"{self.triplet}-{name}" if self.foreign else name


NATIVE = Target()


@contextlib.contextmanager
def apt(arch):
    """Locks and updates our package lists for `arch`, and yields an apt-get command that uses
    them."""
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
    """Returns NAME=VERSION for these packages and all their dependencies."""
    plan = output(*apt_get, "install", "--simulate", *names)
    return sorted(f"{name}={version}" for name, version in
                  re.findall(r"(?m)^Inst (\S+) \((\S+)", plan))


def libraries_to_link():
    """Returns the -dev packages that a sysroot needs. Where deploy/packaging/packages lists
    alternatives ("a|b"), prefers the one that is installed on this machine."""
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
    """Unpacks a package into the sysroot without running its scripts. Also writes its metadata to
    var/lib/dpkg, where dpkg-query reads it, and to DEBIAN, where dpkg-shlibdeps reads it."""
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
    """Makes absolute symbolic links relative, so that they do not point out of the sysroot."""
    for directory, directories, files in os.walk(root):
        for link in (os.path.join(directory, name) for name in directories + files):
            if os.path.islink(link) and os.path.isabs(goal := os.readlink(link)):
                os.unlink(link)
                os.symlink(os.path.relpath(root + goal, directory), link)


def write_compiler_files(out, target):
    """Writes meson's cross file and the gcc specs for musl.

    The flags keep the build reproducible. They make gcc use the sysroot's C library even if
    libc6-dev-arm64-cross is installed, and keep the sysroot's path out of the programs and their
    build IDs.
    """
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
    """Returns the target with a sysroot, which is downloaded if it is missing or out of date."""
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
    """Returns the Target for `arch`. For a cross build, installs the compiler and sysroot first."""
    if arch in (None, own_arch()):
        return NATIVE
    if arch not in FOREIGN:
        raise BuildError(f"this machine cannot build for {arch}: name one of "
                         + ", ".join(sorted({own_arch(), *FOREIGN})))
    subprocess.run([os.path.join(HERE, "install-packages"), "cross"], stdout=sys.stderr, check=True)
    return with_sysroot(screen, Target(arch))


def add_option(parser):
    parser.add_argument("--arch", help="amd64 or arm64 (default: this machine's)")
