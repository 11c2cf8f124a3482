#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=bench-policy time=120 needs=root tier=long
"""test/bench/policy runs: each network refuses a stranger, and each load gets through."""

import os
import shutil
import subprocess

import bench
import check


def test():
    if not shutil.which("ipset") or not os.path.isdir("/proc/sys/net/bridge"):
        raise check.Skip("the shapes of the other networks need ipset and br_netfilter")
    text = subprocess.check_output([f"{bench.ROOT}/test/bench/policy", "--policies", "20", "--pods",
                                    "3", "--runs", "1", "--ms", "30"], text=True)
    print(text)
    check.must_equal(len(text.splitlines()), 11, "lines")


if __name__ == "__main__":
    check.main(test)
