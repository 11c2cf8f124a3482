# SPDX-License-Identifier: Apache-2.0
"""The previous version of weftd is built on the host, because a guest would compile for an hour."""

import contextlib
import os

import pytest

from wefttest import Skip
from wefttest.previous import build_previous
from wefttest.vm import guest


def pytest_before_guest(items):
    if any("previous_weftd" in item.fixturenames for item in items):
        with contextlib.suppress(Skip):
            os.environ["WEFT_PREVIOUS"] = build_previous()


@pytest.fixture
def previous_weftd():
    if not guest.EMULATED:
        return build_previous()
    if "WEFT_PREVIOUS" not in os.environ:
        pytest.skip("no git history in which to find the last release")
    return os.environ["WEFT_PREVIOUS"]
