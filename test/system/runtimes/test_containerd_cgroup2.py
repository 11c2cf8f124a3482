# SPDX-License-Identifier: Apache-2.0
"""test_containerd.py on a machine that has control groups of version 2 alone."""


import pytest

from wefttest.runtimes import parts
from wefttest.vm import cgroup2

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(1200)]


def test_containerd_cgroup2():
    parts.installed("image", "containerd", "runc")
    cgroup2.run("test/runtimes/test_containerd.py")
