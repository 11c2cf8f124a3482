# SPDX-License-Identifier: Apache-2.0
"""Three nodes move under load from the real Weave Net that WEAVER names (migration.py)."""

import pytest

from wefttest.weave import migration, weave_real

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.cores(0.25),
              pytest.mark.time_limit(400)]


def test_migrate_weaver():
    weave_real.weaver()
    migration.move_three_nodes(weave_real.RealWeave)
