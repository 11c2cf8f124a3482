# SPDX-License-Identifier: Apache-2.0
"""Three nodes move under load from the STAND-IN for Weave Net (migration.py)."""

import pytest

from wefttest.weave import migration
from wefttest.weave.weave_standin import Weave

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]


def test_migrate():
    migration.move_three_nodes(Weave)
