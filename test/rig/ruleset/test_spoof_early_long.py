#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=spoof-early-long time=600 needs=root tier=long agents=release
"""A pinger and a spoofer against 1,000 ADDs: test_spoof_early.py at full size."""

import rigroot  # noqa: F401 - test/rig's modules
import check
from ruleset.test_spoof_early import test

if __name__ == "__main__":
    check.main(lambda: test(1000))
