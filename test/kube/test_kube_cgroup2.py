#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=kube-cgroup2 time=3600 needs=root tier=long
"""test_kube_clean.py on a machine that has control groups of version 2 alone. The control plane is
emulated too, so this takes the test with the fewest nodes and pods."""

import os
import subprocess
import sys

import rigpath
import cache
import check
from space import EMULATED

sys.path.append(os.path.join(rigpath.SOURCE, "test", "vm"))
import cgroup2  # noqa: E402


def test():
    if reason := cache.missing():
        raise check.Skip(reason)
    if EMULATED:
        subprocess.run(["modprobe", "br_netfilter"], check=True)  # Weave's stand-in needs it.
    else:  # The guest has no network to fetch the image's libraries from.
        subprocess.run([os.path.join(rigpath.SOURCE, "deploy", "image", "build"), "--download"],
                       check=True)
    cgroup2.run("test/kube/test_kube_clean.py")


if __name__ == "__main__":
    check.main(test)
