#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=debian-kernel time=1800 needs=root tier=long
"""Repeats some tests of the gate on Debian's kernel. Unlike some hosts' kernels it has flowtables
and announces FDB changes twice, and these tests notice the difference."""

import rigpath
import check
import guest
from check import must_equal, step

SCRIPTS = ("dataplane/test_kernel.py", "dataplane/test_repair.py", "dataplane/test_ebpf_random.py",
           "policy/test_policy.py", "ruleset/test_nft.py")


def test():
    for script in SCRIPTS:
        step(script)
        must_equal(guest.run([f"{rigpath.SOURCE}/test/rig/{script}"]), 0, f"exit code of {script}")


if __name__ == "__main__":
    check.main(test)
