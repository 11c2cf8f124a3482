#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=migrate time=300 needs=root
"""Three nodes move under load from the STAND-IN for Weave Net (migration.py)."""

import rigroot  # noqa: F401 - test/rig's modules
import check
import migration
from weave_standin import Weave

if __name__ == "__main__":
    check.main(lambda: migration.move_three_nodes(Weave))
