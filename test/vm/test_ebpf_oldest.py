#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=ebpf-vm-6.1 time=2400 needs=root tier=long
"""test_ebpf.py on Linux 6.1, whose verifier and flowtable are older."""

import os
import sys

if __name__ == "__main__":
    os.execv(sys.executable, [sys.executable, "-B",
                              os.path.join(os.path.dirname(__file__), "test_ebpf.py"), "6.1"])
