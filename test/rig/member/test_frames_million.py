#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=frames-million time=1500 needs=root tier=soak agents=release
"""The million frames at each door that the agent is held against: test_frames.py at full size."""

import rigroot  # noqa: F401 - test/rig's modules
import check
from member.test_frames import MILLION, test

if __name__ == "__main__":
    check.main(lambda: test(MILLION))
