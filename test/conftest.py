# SPDX-License-Identifier: Apache-2.0
"""Loads Weft's options, marks and fixtures into pytest."""

import pytest

pytest.register_assert_rewrite("wefttest")
pytest_plugins = ["wefttest.runner.plugin", "wefttest.fixtures"]
