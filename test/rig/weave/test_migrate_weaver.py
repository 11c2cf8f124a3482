#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=migrate-weaver time=400 needs=root tier=long
"""Three nodes move under load from the real Weave Net that WEAVER names (migration.py)."""

import rigroot  # noqa: F401 - test/rig's modules
import check
import migration
import weave_real


def test():
    weave_real.weaver()
    migration.move_three_nodes(weave_real.RealWeave)


if __name__ == "__main__":
    check.main(test)
