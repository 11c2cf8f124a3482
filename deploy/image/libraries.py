# SPDX-License-Identifier: Apache-2.0
"""Finds the shared libraries that programs need, and the Debian packages that own them.

The loader itself lists them, with an empty environment, so the list is what it would load. Only
unchanged files of Debian packages are accepted: a library from /usr/local would otherwise get into
the image unnoticed.
"""

import dataclasses
import functools
import hashlib
import os
import re
import subprocess

from archive import ImageError

FOUND = re.compile(r"^\s*(?:\S+ => )?(/\S+) \(0x[0-9a-f]+\)$")
MISSING = re.compile(r"^\s*(\S+) => not found$", re.M)
LICENCE = re.compile(rb"/usr/share/common-licenses/([A-Za-z0-9.-]*[A-Za-z0-9])")


@dataclasses.dataclass(frozen=True)
class Package:
    name: str
    version: str

    def __str__(self):
        return f"{self.name} {self.version}"


def ask(*argv):
    """(exit code, standard output)"""
    done = subprocess.run(argv, env={"PATH": os.defpath, "LC_ALL": "C"}, text=True,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE, check=False)
    return done.returncode, done.stdout


def needed_by(programs):
    """Paths of all libraries, the loader included, as the loader spells them. A static program
    needs none."""
    found = set()
    for program in programs:
        _, said = ask("ldd", program)
        missing = MISSING.findall(said)
        if missing:
            raise ImageError(f"{program} needs {', '.join(missing)}, missing on this machine")
        found.update(match[1] for match in map(FOUND.match, said.splitlines()) if match)
    return sorted(found)


def spellings(path):
    """A package may have brought it as /lib/x or /usr/lib/x; here that is one directory."""
    real = os.path.realpath(path)
    return [real] + [real.removeprefix("/usr")] * real.startswith("/usr/")


def owners(paths):
    """path -> the Debian package that brought it"""
    asked = [spelling for path in paths for spelling in spellings(path)]
    brought = {}
    for line in ask("dpkg-query", "-S", *asked)[1].splitlines() if asked else ():
        packages, _, path = line.partition(": ")
        if not packages.startswith("diversion "):
            brought[path] = packages.split(", ")[0]
    found = {path: next((brought[s] for s in spellings(path) if s in brought), None)
             for path in paths}
    for path, owner in found.items():
        if owner is None:
            raise ImageError(f"{path} belongs to no Debian package; the image takes no other files")
        must_be_unchanged(path, owner)
    packages = installed(set(found.values()))
    return {path: packages[owner] for path, owner in found.items()}


@functools.cache
def checksums(owner):
    recorded = ask("dpkg-query", "--control-path", owner, "md5sums")[1].strip()
    try:
        with open(recorded, encoding="utf-8") as f:
            return dict(reversed(line.rstrip("\n").split("  ", 1)) for line in f)
    except OSError as error:
        raise ImageError(f"dpkg has no checksums of {owner}: {error}") from error


def must_be_unchanged(path, owner):
    with open(path, "rb") as f:
        have = hashlib.md5(f.read(), usedforsecurity=False).hexdigest()
    if have not in [checksums(owner).get(s.lstrip("/")) for s in spellings(path)]:
        raise ImageError(f"{path} differs from the file in the package {owner}: run "
                         f"'apt-get install --reinstall {owner}'")


def installed(names):
    """name -> Package"""
    found = {}
    for name in sorted(names):
        code, version = ask("dpkg-query", "-W", "-f", "${Package} ${Version}", name)
        if code:
            raise ImageError(f"{name} is not installed: run deploy/install-packages build")
        found[name] = Package(*version.split())
    return found


def licences(packages, own):
    """{path in the image: path on this machine}: the copyright file of each package, our own among
    them, and the licences that they refer to."""
    found = {"/usr/share/doc/weft/copyright": own}
    for package in packages:
        path = f"/usr/share/doc/{package.name}/copyright"
        found[path] = path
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
