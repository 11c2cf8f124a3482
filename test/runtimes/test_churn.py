#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=churn time=600 needs=root tier=long
"""Two minutes of pods that containerd makes and removes on three nodes while agents are killed.
Afterwards links, records, addresses and rules agree exactly."""

import parts  # noqa: F401
import check
import churn

if __name__ == "__main__":
    check.main(lambda: churn.play(pods=6, seconds=100, rest=2, life=5))
