# SPDX-License-Identifier: Apache-2.0
"""Finds the shared libraries that programs need, and the Debian packages that own them.

We get the list from the dynamic loader itself, run in a clean environment. Only unmodified files
from Debian packages are accepted, so that a library from /usr/local cannot get into the image
unnoticed. `target` is a cross.Target, and library paths do not include its sysroot prefix.
"""

import dataclasses
import functools
import glob
import hashlib
import os
import re
import subprocess

from weftbuild.archive import ImageError
from weftbuild.cross import NATIVE

FOUND = re.compile(r"^\s*(?:\S+ => )?(/\S+) \(0x[0-9a-f]+\)$")
MISSING = re.compile(r"^\s*(\S+) => not found$", re.M)
# Maps Debian packages to the programs that embed their code. musl and protobuf-c are linked into
# the CNI plugin, and d3 is part of the agent's web page.
EMBEDDED = {"musl-dev": ("weft",), "libprotobuf-c-dev": ("weft",),
            **{f"node-d3-{name}": ("weftd",)
               for name in ("array", "color", "hierarchy", "interpolate", "selection")}}
FIELDS = "${Package} ${Version} ${Architecture} ${source:Package} ${source:Version}"
LICENCE = re.compile(rb"/usr/share/common-licenses/([A-Za-z0-9.-]*[A-Za-z0-9])")


@dataclasses.dataclass(frozen=True)
class Package:
    name: str
    version: str
    architecture: str
    source: str
    source_version: str

    def __str__(self):
        return f"{self.name} {self.version}"


def ask(*argv):
    """Runs a command in a clean environment. Returns (exit code, standard output)."""
    done = subprocess.run(argv, env={"PATH": os.defpath, "LC_ALL": "C"}, text=True,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE, check=False)
    return done.returncode, done.stdout


def dpkg_query(target, *argv):
    return ask("dpkg-query", f"--admindir={target.root}/var/lib/dpkg", *argv)


def ldd(program, target):
    if not target.root:
        return ask("ldd", program)[1]
    loader, = glob.glob(glob.escape(target.root) + "/lib*/ld-linux-*.so.*")
    triplet = os.path.basename(os.path.dirname(os.path.realpath(loader)))
    start = [*target.emulator, "-E"] if target.foreign else ["env"]
    _, said = ask(*start, "LD_TRACE_LOADED_OBJECTS=1", loader, "--inhibit-cache",
                  "--library-path", f"{target.root}/lib/{triplet}", program)
    return said.replace(target.root, "")


def is_dynamic(program):
    return " INTERP " in ask("readelf", "--program-headers", program)[1]


def needed_by(programs, target=NATIVE):
    """Returns the paths of the programs' shared libraries and dynamic loader, as the loader reports
    them. Static programs are skipped."""
    found = set()
    for program in filter(is_dynamic, programs):
        said = ldd(program, target)
        if "libc.so" not in said:
            raise ImageError(f"{program} is no program for {target.arch}: name its architecture "
                             "with --arch")
        missing = MISSING.findall(said)
        if missing:
            raise ImageError(f"{program} needs {', '.join(missing)}, which "
                             "deploy/packaging/packages lacks")
        found.update(match[1] for match in map(FOUND.match, said.splitlines()) if match)
    return sorted(found)


def spellings(path, target):
    """Returns the paths under which dpkg may know a file. /lib is a link to /usr/lib, and a package
    may list its files under either."""
    real = os.path.realpath(target.root + path).removeprefix(target.root)
    return [real] + [real.removeprefix("/usr")] * real.startswith("/usr/")


def owners(paths, target=NATIVE):
    """Returns {path: Package that owns it}. Fails if a file has no owner or has been modified."""
    asked = [spelling for path in paths for spelling in spellings(path, target)]
    brought = {}
    for line in dpkg_query(target, "-S", *asked)[1].splitlines() if asked else ():
        packages, _, path = line.partition(": ")
        if not packages.startswith("diversion "):
            brought[path] = packages.split(", ")[0]
    found = {path: next((brought[s] for s in spellings(path, target) if s in brought), None)
             for path in paths}
    for path, owner in found.items():
        if owner is None:
            raise ImageError(f"{path} belongs to no Debian package that "
                             "deploy/packaging/packages leads to; "
                             "the image takes no other files")
        must_be_unchanged(path, owner, target)
    packages = installed(set(found.values()), target)
    return {path: packages[owner] for path, owner in found.items()}


@functools.cache
def checksums(owner, target):
    recorded = dpkg_query(target, "--control-path", owner, "md5sums")[1].strip()
    try:
        with open(recorded, encoding="utf-8") as f:
            return dict(reversed(line.rstrip("\n").split("  ", 1)) for line in f)
    except OSError as error:
        raise ImageError(f"dpkg has no checksums of {owner}: {error}") from error


def must_be_unchanged(path, owner, target):
    with open(target.root + path, "rb") as f:
        have = hashlib.md5(f.read(), usedforsecurity=False).hexdigest()
    if have not in [checksums(owner, target).get(s[1:]) for s in spellings(path, target)]:
        hint = f"rm -r {target.root}" if target.root else f"apt-get install --reinstall {owner}"
        raise ImageError(f"{path} differs from the file in the package {owner}: run '{hint}'")


def installed(names, target=NATIVE):
    """Returns {name: Package}. Fails if one of the packages is not installed."""
    found = {}
    for name in sorted(names):
        code, version = dpkg_query(target, "-W", "-f", FIELDS, name)
        if code:
            raise ImageError(f"{name} is not installed: run "
                             "deploy/packaging/install-packages build")
        found[name] = Package(*version.split())
    return found


def compiled_with(target):
    """Returns the Target whose libraries the compiler used. Only cross builds use the sysroot."""
    return target if target.foreign else NATIVE


@functools.cache
def embedded(target=NATIVE):
    """Returns {Package: names of the programs that embed its code}."""
    found = {}
    for name, programs in EMBEDDED.items():
        whose = NATIVE if name.startswith("node-") else compiled_with(target)
        found[installed([name], whose)[name]] = programs
    return found


def startup_code(target=NATIVE):
    """Returns the two packages whose code the linker adds implicitly: libc's and the compiler's."""
    libgcc = ask(target.tool("gcc"), "-print-libgcc-file-name")[1].strip()
    return installed(["libc6-dev"], compiled_with(target))["libc6-dev"], owners([libgcc])[libgcc]


def licences(packages, own, target=NATIVE):
    """Returns {path in the image: path on this machine} for the packages' copyright files, Weft's
    copyright file (`own`), and the licence texts that they refer to."""
    found = {"/usr/share/doc/weft/copyright": own}
    for package in packages:
        path = f"/usr/share/doc/{package.name}/copyright"
        found[path] = path if package.architecture == "all" else target.root + path
    for source in list(found.values()):
        try:
            with open(source, "rb") as f:
                text = f.read()
        except OSError as error:
            raise ImageError(f"a copyright file cannot be read: {error}") from error
        for name in LICENCE.findall(text):
            common = "/usr/share/common-licenses/" + name.decode()
            if os.path.isfile(common):
                found[common] = common
    return found
