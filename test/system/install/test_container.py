# SPDX-License-Identifier: Apache-2.0
"""podman builds deploy/Containerfile and runs deploy/try in it. So this also shows that deploy/try
works on a fresh Debian 13.

No image registry is used: mmdebstrap makes the base image, which is kept in
$XDG_CACHE_HOME/weft-container. podman has a storage of its own, in a mount namespace."""

import json
import os
import shutil
import subprocess
import tempfile

import pytest

from weftbuild import caches
from wefttest import Skip, step

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(1800)]

RELEASE = "trixie"
# crun refuses hybrid control groups. The default limits need CAP_SYS_RESOURCE.
CONFIG = """
[containers]
default_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "none"
"""
# $0: a directory for the storage. The rest of what podman writes ends with the namespace.
SCRIPT = """
mkdir "$0/lib" "$0/tmp"
mount --bind "$0/lib" /var/lib
mount --bind "$0/tmp" /var/tmp
mount -t tmpfs podman /run
mount -t tmpfs podman /dev/shm
{
	podman import --quiet "$1" localhost/base
	podman build --network=host --build-arg BASE=localhost/base \\
		--build-arg PURPOSES="build ebpf try" -t weft-dev -f deploy/Containerfile .
} >&2
podman run --rm --privileged --network=none weft-dev deploy/try --once --json
"""


def base_image():
    """It reaches Debian's packages as this machine does, for example through a proxy."""
    top = os.path.join(caches.root("container"), RELEASE)
    with caches.locked(caches.root("container")):
        if not os.path.isdir(top):
            with caches.appearing(top) as out:
                settings = subprocess.check_output(["apt-config", "dump", "--no-empty", "Acquire"],
                                                   text=True)
                subprocess.run(["mmdebstrap", "--variant=minbase", f"--aptopt={settings}", RELEASE,
                                f"{out}/base.tar"], stdin=subprocess.DEVNULL, check=True)
    return f"{top}/base.tar"


def test_container():
    if lacking := [name for name in ("podman", "runc", "mmdebstrap") if not shutil.which(name)]:
        raise Skip(f"{', '.join(lacking)} not installed: run deploy/install-packages image podman")
    base = base_image()
    step("the base image is there")
    with tempfile.TemporaryDirectory() as tmp:
        with open(f"{tmp}/containers.conf", "w", encoding="ascii") as f:
            f.write(CONFIG)
        done = subprocess.run(["unshare", "--mount", "sh", "-ec", SCRIPT, tmp, base], text=True,
                              cwd=caches.SOURCE, env={**os.environ, "CONTAINERS_CONF": f.name},
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, check=False)
    assert done.returncode == 0, "exit code of podman"
    outcome = json.loads(done.stdout)
    assert outcome["pings_ok"] >= 100 and outcome["pings_failed"] == 0, f"deploy/try: {outcome}"
    step(f"deploy/try in the container: {outcome}")
