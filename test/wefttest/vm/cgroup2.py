# SPDX-License-Identifier: Apache-2.0
"""For the variant of a test that runs in a guest with control groups of version 2 alone. Give that
variant the mark guest(boot=cgroup2.BOOT), and make its cluster inside `with cgroup2.machine():`."""

import contextlib
import glob
import pathlib
import subprocess

from wefttest import cluster

BOOT = "cgroup_no_v1=all,named"


@contextlib.contextmanager
def machine():
    """Checks that this is such a guest, and in the end that no group is left."""
    # As under systemd, our own group holds processes, and so cannot pass controllers on.
    assert pathlib.Path("/proc/self/cgroup").read_text() == "0::/job\n"
    # The guest's root is an overlay, which cannot hold the upper layers of containers.
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", cluster.FILES], check=True)
    yield
    assert glob.glob("**/", root_dir="/sys/fs/cgroup", recursive=True) == ["job/"]
