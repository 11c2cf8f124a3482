# SPDX-License-Identifier: Apache-2.0
"""A package source for machines that reach no network: what a package depends on and the disk
lacks. Apt in the machine picks from it, so a dependency that the package forgets is missed there.

  $WEFT_VM_CACHE, else $XDG_CACHE_HOME/weft-vm, else ~/.cache/weft-vm
    source-KEY    Debian's packages and their list; a machine expects them in disk.SOURCE
"""

import os
import shutil

from weftbuild import caches
from wefttest.place import Place
from wefttest.vm import disk

FOR_TESTS = "nftables"  # not on the disk: it would bring libraries that Weft needs
SLOW_S = 600


def download(wanted, out):
    here = Place()
    here.name = "the machines' package source"
    here.run("apt-get", "satisfy", "--yes", "--download-only", "--no-install-recommends",
             "-o", f"Dir::State::status={disk.path('status')}", "-o", f"Dir::Cache::archives={out}",
             "-o", "Dir::Cache::pkgcache=", "-o", "Debug::NoLocking=true", wanted,
             env=os.environ, timeout_s=SLOW_S)
    shutil.rmtree(os.path.join(out, "partial"), ignore_errors=True)
    here.run("sh", "-ec", 'cd "$0"; dpkg-scanpackages . >Packages', out)


def directory(package):
    wanted = f"{Place().run('dpkg-deb', '--field', package, 'Depends').strip()}, {FOR_TESTS}"
    cache = caches.root("vm")
    made = os.path.join(cache, f"source-{caches.key(disk.directory() + wanted, [__file__])}")
    with caches.locked(cache):
        if not os.path.isdir(made):
            with caches.appearing(made) as out:
                download(wanted, out)
    return made
