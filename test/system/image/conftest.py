# SPDX-License-Identifier: Apache-2.0
"""A containerd that takes the image."""

import os
import shutil
import subprocess

import pytest

from wefttest import wait_until
from wefttest.kube import containerd
from wefttest.place import Space

# $0 tag. containerd keeps everything below these two mounts.
SETUP = """
mount -t tmpfs -o mode=755 "$0" /run
mount -t tmpfs "$0" /var/lib
mkdir /run/image
"""


@pytest.fixture(scope="module")
def host():
    """New namespaces in which containerd runs. An image can be mounted at /run/image."""
    if not (shutil.which("containerd") and shutil.which("ctr")):
        pytest.skip("containerd is not installed: run deploy/packaging/install-packages image")
    space = Space("containerd", f"weft-image{os.getpid()}-containerd", SETUP)
    space.run("tee", "/run/config.toml", stdin=containerd.config())
    with space.popen("containerd", "-c", "/run/config.toml", stderr=subprocess.DEVNULL) as server:
        try:
            wait_until(lambda: os.path.exists(space.root(containerd.SOCKET)), 60,
                       "containerd listens", [server])
            yield space
        finally:
            space.destroy()
