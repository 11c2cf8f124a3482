# SPDX-License-Identifier: Apache-2.0
"""Runs another test in a guest that has control groups of version 2 alone."""

import glob
import os
import pathlib
import subprocess

from wefttest import SOURCE, cluster, step
from wefttest.vm import guest

ROOT = "/sys/fs/cgroup"


def run(script):
    """A skip of `script` is a failure, so the caller first checks that its programs are there."""
    guest.enter(boot="cgroup_no_v1=all,named")
    assert pathlib.Path("/proc/self/cgroup").read_text() == "0::/job\n", "our control groups"
    step(f"Linux {os.uname().release} has version 2 alone, and our own group holds processes")
    # The guest's root is an overlay, which cannot hold the upper layers of containers.
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", cluster.FILES], check=True)
    assert subprocess.call(["python3", "-B", os.path.join(SOURCE, script)]) == 0, (
        f"exit code of {script}")
    assert glob.glob("**/", root_dir=ROOT, recursive=True) == ["job/"], "the groups left"
