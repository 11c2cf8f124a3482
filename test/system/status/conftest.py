# SPDX-License-Identifier: Apache-2.0
"""The drill injects each fault into a fresh cluster, and judges what all nodes say. A test takes a
minute or two, in which it mostly waits. The files run side by side, so keep each to a dozen."""

import pytest

from wefttest.drill_lab import Lab


@pytest.fixture
def lab():
    with Lab() as made:
        made.prepare()
        yield made
