# SPDX-License-Identifier: Apache-2.0
"""The test `churn` with 200 pods on each node, for 20 minutes."""

import pytest

from wefttest.runtimes import churn

pytestmark = [pytest.mark.root, pytest.mark.soak, pytest.mark.time_limit(3000)]


def test_churn_long():
    churn.play(pods=200, seconds=1200, rest=2, life=10)
