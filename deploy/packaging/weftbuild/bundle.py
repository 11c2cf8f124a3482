# SPDX-License-Identifier: Apache-2.0
"""The bundle is what the tarball and the RPM package install: the files of the Debian package, and
all the libraries that they need, including glibc and its loader. It therefore runs on any
distribution. A static build is not possible, because Debian has no libmnl.a and no libcjson.a.
"""

import dataclasses
import glob
import os
import re
import shutil

from weftbuild import building, cross, libraries, packing
from weftbuild.archive import ImageError

OWN = "lib/weft"
PROGRAMS = ("sbin/weftd", "sbin/weft-helper", "sbin/weft-fast", "sbin/weft-etcd", "bin/weftctl",
            "sbin/weft-docker", "sbin/weft-dns", "libexec/netavark/weft")
MOVES = (  # (path in the Debian package, path in the bundle), moved in this order
    ("usr/lib/NetworkManager/conf.d/weft.conf", f"{OWN}/NetworkManager.conf"),
    ("lib/systemd", "lib/systemd"),
    ("usr/lib/sysusers.d", "lib/sysusers.d"),
    ("usr/bin", "bin"),
    ("usr/sbin", "sbin"),
    ("usr/libexec", "libexec"),
    ("usr/share/zsh/vendor-completions", "share/zsh/site-functions"),
    *((f"usr/share/{name}", f"share/{name}")
      for name in ("bash-completion", "fish", "man", "doc", "weft")),
)
# getaddrinfo() loads the host's NSS modules, which may need these parts of glibc. We bundle them
# because parts of two glibc versions cannot work in one process. A module that needs a newer glibc
# is skipped, but lookups in /etc/hosts and DNS are built in and still work.
GLIBC_PARTS = ("libdl.so.2", "libm.so.6", "libpthread.so.0", "libresolv.so.2", "librt.so.1")


def copy(source, target):
    os.makedirs(os.path.dirname(target), exist_ok=True)
    shutil.copyfile(source, target)


def unpack(deb, package, files):
    packing.output("dpkg-deb", "--extract", deb, package)
    for source, target in MOVES:
        os.renames(os.path.join(package, source), os.path.join(files, target))


def carry_libraries(files, prefix, target):
    """Copies the shared libraries into the bundle, and patches the programs to load those copies.
    Returns the Debian packages that the libraries come from."""
    needed = libraries.needed_by([os.path.join(files, name) for name in PROGRAMS], target)
    libc, = (path for path in needed if os.path.basename(path) == "libc.so.6")
    needed += [os.path.join(os.path.dirname(libc), name) for name in GLIBC_PARTS]
    for path in needed:
        copy(target.root + path, os.path.join(files, OWN, os.path.basename(path)))
    for name in PROGRAMS:
        program = os.path.join(files, name)
        loader = os.path.basename(packing.output("patchelf", "--print-interpreter", program))
        os.chmod(os.path.join(files, OWN, loader), 0o755)
        # Use RPATH because, unlike RUNPATH, it also applies to the libraries' own dependencies.
        packing.output("patchelf", "--set-interpreter", f"{prefix}/{OWN}/{loader}",
                       "--force-rpath", "--set-rpath", f"{prefix}/{OWN}", program)
    return set(libraries.owners(needed, target).values())


def add_licences(files, prefix, packages, target):
    """Adds the libraries' copyright files, along with the licence texts that they refer to in
    /usr/share/common-licenses. Other distributions do not have that directory."""
    doc = os.path.join(files, "share/doc/weft")
    texts = libraries.licences(packages, os.path.join(doc, "copyright"), target)
    for name, source in texts.items():
        if name != "/usr/share/doc/weft/copyright":
            copy(source, os.path.join(doc, "licences", name.split("/", 3)[3].removeprefix("doc/")))
    with open(os.path.join(doc, "licences", "README"), "w", encoding="ascii") as f:
        f.write(f"The libraries in {prefix}/{OWN} are unchanged files of these Debian packages.\n"
                "Their sources are at https://snapshot.debian.org/binary/NAME/.\n\n")
        f.writelines(f"{line}\n" for line in sorted(map(str, packages)))


def move_units(files, prefix):
    for path in glob.glob(os.path.join(glob.escape(files), "lib/systemd/system/*.service")):
        with open(path, encoding="utf-8") as f:
            text = re.sub(r"(?m)^(Exec\w+=\W*)/usr/", rf"\1{prefix}/", f.read())
        if path.endswith("/weftd.service"):
            setting = f"Environment=WEFT_CNI_SHIM={prefix}/libexec/cni/weft\n"
            text = text.replace("[Service]\n", f"[Service]\n{setting}")
        with open(path, "w", encoding="utf-8") as f:
            f.write(text)


def add_script(source, directory):
    """`source` is relative to deploy/packaging."""
    os.chmod(shutil.copy(os.path.join(building.ROOT, "deploy/packaging", source), directory), 0o755)


@dataclasses.dataclass(frozen=True)
class Bundle:
    files: str  # the directory whose contents belong below the prefix
    version: str
    architecture: str  # as Debian calls it, such as amd64
    machine: str  # as uname calls it, such as x86_64
    seconds: int  # the modification time for all files


def make(screen, options, scratch, prefix):
    """Assembles the bundle below `scratch`. `options` are those of add_options()."""
    deb = options.deb or packing.output(os.path.join(building.ROOT, "deploy/packaging/deb/build"),
                                        "--out", scratch,
                                        "--arch", options.arch or cross.own_arch())
    version, architecture = (packing.output("dpkg-deb", "--field", deb, field)
                             for field in ("Version", "Architecture"))
    if options.arch not in (None, architecture):
        raise building.BuildError(f"{deb} is for {architecture}: leave --arch out")
    target = cross.with_sysroot(screen, cross.target_of(screen, architecture))
    files = os.path.join(scratch, "files")
    unpack(deb, os.path.join(scratch, "package"), files)
    seconds = int(os.stat(os.path.join(files, PROGRAMS[0])).st_mtime)
    try:
        add_licences(files, prefix, carry_libraries(files, prefix, target), target)
    except ImageError as error:
        raise building.BuildError(str(error)) from error
    move_units(files, prefix)
    for name in ("activate", "deactivate"):
        add_script(f"bundle/{name}", os.path.join(files, OWN))
    machine = packing.output("dpkg-architecture", "--force", "-A", architecture,
                             "-qDEB_TARGET_GNU_CPU")
    return Bundle(files, version, architecture, machine, seconds)


def add_options(parser):
    packing.add_out(parser)
    cross.add_option(parser)
    parser.add_argument("--deb", metavar="FILE", type=os.path.abspath,
                        help="reuse this package from deb/build instead of compiling")
