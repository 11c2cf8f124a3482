#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=containerd-cgroup2 time=1200 needs=root tier=long
"""test_containerd.py on a machine that has control groups of version 2 alone."""

import os
import sys

import parts
import check

sys.path.append(os.path.join(parts.HERE, "..", "vm"))
import cgroup2  # noqa: E402


def test():
    parts.installed("image", "containerd", "runc")
    cgroup2.run("test/runtimes/test_containerd.py")


if __name__ == "__main__":
    check.main(test)
