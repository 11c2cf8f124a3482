# SPDX-License-Identifier: Apache-2.0
"""Two minutes of pods that containerd makes and removes on three nodes while agents are killed.
Afterwards links, records, addresses and rules agree exactly."""

import pytest

from wefttest.runtimes import churn

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(600)]


def test_churn():
    churn.play(pods=6, seconds=100, rest=2, life=5)
