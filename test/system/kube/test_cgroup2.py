# SPDX-License-Identifier: Apache-2.0
"""test_kube_clean.py on a machine that has control groups of version 2 alone. The control plane is
emulated too, so this takes the test with the fewest nodes and pods."""

import os
import subprocess

import pytest

from wefttest import SOURCE, Skip
from wefttest.kube import cache
from wefttest.vm import cgroup2
from wefttest.wait import EMULATED

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(3600)]


def test_cgroup2():
    if reason := cache.missing():
        raise Skip(reason)
    if EMULATED:
        subprocess.run(["modprobe", "br_netfilter"], check=True)  # Weave's stand-in needs it.
    else:  # The guest has no network to fetch the image's libraries from.
        subprocess.run([os.path.join(SOURCE, "deploy", "image", "build"), "--download"],
                       check=True)
    cgroup2.run("test/kube/test_kube_clean.py")
