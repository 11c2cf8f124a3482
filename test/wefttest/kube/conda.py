# SPDX-License-Identifier: Apache-2.0
"""Programs that only conda-forge has. micromamba fetches them once, into the cache of cache.py."""

import os
import shutil
import subprocess

from weftbuild import caches
from wefttest import Skip

TRAEFIK = "3.7.1"


def programs(package, version):
    """Returns their directory, or skips the test."""
    top = os.path.join(caches.root("kube"), "conda")
    path = os.path.join(top, f"{package}-{version}")
    with caches.locked(top):
        if not os.path.isdir(path):
            if not shutil.which("micromamba"):
                raise Skip(f"{package} {version} is missing: install micromamba, which fetches it")
            with caches.appearing(path) as fresh:
                if subprocess.run(["micromamba", "create", "--quiet", "--yes", "--prefix",
                                   f"{fresh}/env", "--override-channels", "--channel=conda-forge",
                                   f"{package}={version}"], check=False).returncode:
                    raise Skip(f"micromamba cannot fetch {package} {version}")
    return os.path.join(path, "env", "bin")
