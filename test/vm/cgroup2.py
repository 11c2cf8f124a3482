# SPDX-License-Identifier: Apache-2.0
"""Runs another test in a guest that has control groups of version 2 alone."""

import glob
import os
import pathlib
import subprocess

import rigpath
import guest
import rig
from check import must_equal, step

ROOT = "/sys/fs/cgroup"


def run(script):
    """A skip of `script` is a failure, so the caller first checks that its programs are there."""
    guest.enter(boot="cgroup_no_v1=all,named")
    must_equal(pathlib.Path("/proc/self/cgroup").read_text(), "0::/job\n", "our control groups")
    step(f"Linux {os.uname().release} has version 2 alone, and our own group holds processes")
    # The guest's root is an overlay, which cannot hold the upper layers of containers.
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", rig.FILES], check=True)
    must_equal(subprocess.call(["python3", "-B", os.path.join(rigpath.SOURCE, script)]), 0,
               f"exit code of {script}")
    must_equal(glob.glob("**/", root_dir=ROOT, recursive=True), ["job/"], "the groups left")
