#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=churn-long time=3000 needs=root tier=soak
"""The test `churn` with 200 pods on each node, for 20 minutes."""

import parts  # noqa: F401
import check
import churn

if __name__ == "__main__":
    check.main(lambda: churn.play(pods=200, seconds=1200, rest=2, life=10))
