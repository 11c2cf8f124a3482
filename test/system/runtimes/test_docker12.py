# SPDX-License-Identifier: Apache-2.0
"""The Docker of Debian 12; see dockerd.py."""

import pytest

from wefttest.runtimes import dockerd

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(600)]


def test_docker12():
    dockerd.test("bookworm")
