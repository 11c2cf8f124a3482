#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=sweep-long time=1500 needs=root tier=long agents=release
"""Every system call of ADD and DEL with every ending: test_sweep.py at full size."""

import rigroot  # noqa: F401 - test/rig's modules
import check
from pod.test_sweep import CONFIGS, test

if __name__ == "__main__":
    check.main(lambda: [test(name, list, nodes=6) for name in CONFIGS])
