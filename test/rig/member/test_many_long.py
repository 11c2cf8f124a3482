#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=many-long time=1200 needs=root tier=soak agents=release
"""60 agents and ten minutes of faults: test_many.py at full size."""

import rigroot  # noqa: F401 - test/rig's modules
import check
from member.test_many import test

if __name__ == "__main__":
    check.main(lambda: test(nodes=60, seconds=600))
