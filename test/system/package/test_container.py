# SPDX-License-Identifier: Apache-2.0
"""podman builds deploy/Containerfile and runs deploy/try in it. No image registry is used, and
podman has a storage of its own, in a mount namespace."""

import json
import os
import shutil
import subprocess

import pytest

from weftbuild import caches
from wefttest.install import fresh

pytestmark = [pytest.mark.root, pytest.mark.search("builds"), pytest.mark.time_limit(1800)]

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


def test_try_works_in_the_container(tmp_path):
    if lacking := [name for name in ("podman", "runc") if not shutil.which(name)]:
        pytest.skip(f"{', '.join(lacking)} not installed: run "
                    "deploy/packaging/install-packages image podman")
    config = tmp_path / "containers.conf"
    config.write_text(CONFIG)
    outcome = json.loads(subprocess.check_output(
        ["unshare", "--mount", "sh", "-ec", SCRIPT, tmp_path, fresh.archive("trixie")],
        cwd=caches.SOURCE, env={**os.environ, "CONTAINERS_CONF": config}, stdin=subprocess.DEVNULL))
    assert outcome["pings_ok"] >= 100
    assert outcome["pings_failed"] == 0
