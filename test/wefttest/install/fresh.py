# SPDX-License-Identifier: Apache-2.0
"""Debian as it is before anybody has installed anything. mmdebstrap makes each release once, in
$XDG_CACHE_HOME/weft-container."""

import os
import shutil
import subprocess

from weftbuild import caches
from wefttest import Skip


def archive(release):
    """The root as a tar file. It reaches Debian's packages as this machine does, for example
    through a proxy."""
    if not shutil.which("mmdebstrap"):
        raise Skip("mmdebstrap is not installed: run deploy/packaging/install-packages journey")
    top = os.path.join(caches.root("container"), release)
    with caches.locked(caches.root("container")):
        if not os.path.isdir(top):
            with caches.appearing(top) as out:
                settings = subprocess.check_output(["apt-config", "dump", "--no-empty", "Acquire"],
                                                   text=True)
                subprocess.run(["mmdebstrap", "--variant=minbase", f"--aptopt={settings}", release,
                                f"{out}/base.tar"], stdin=subprocess.DEVNULL, check=True)
    return f"{top}/base.tar"
