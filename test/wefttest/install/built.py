# SPDX-License-Identifier: Apache-2.0
"""The package of this checkout, for tests: built once for each state of the sources."""

import glob
import os
import shutil
import subprocess

from weftbuild import caches, packing

N_CACHED = 8


def key():
    """Tests are not in the package; the commit and its time are."""
    paths = [os.path.join(caches.SOURCE, name) for name in packing.source_files()
             if not name.startswith("test/")]
    return caches.key(f"{packing.commit()} {packing.source_time()}", paths)


def deb():
    """The path of weft_VERSION_ARCH.deb. Do not change the file."""
    root = caches.root("package")
    directory = os.path.join(root, key())
    with caches.locked(root):
        if not os.path.isdir(directory):
            with caches.appearing(directory) as fresh:
                subprocess.run([f"{caches.SOURCE}/deploy/packaging/deb/build", "--out", fresh],
                               stdout=subprocess.DEVNULL, check=True)
        os.utime(directory)
        for old in sorted(glob.glob(os.path.join(root, "*/")), key=os.path.getmtime)[:-N_CACHED]:
            shutil.rmtree(old)
    path, = glob.glob(os.path.join(directory, "weft_*.deb"))
    return path
