#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=random-faults-long time=1500 needs=root tier=long
"""test_random.py for twenty rounds. One cut lasts 15 minutes by the agents' clocks."""

import rigroot  # noqa: F401 - test/rig's modules
import check
from leader.test_random import test

if __name__ == "__main__":
    check.main(lambda: test([0] * 10 + [900] + [30] * 9))
