# SPDX-License-Identifier: Apache-2.0
import subprocess

import pytest

from wefttest import build_directory


@pytest.mark.search("variants")
@pytest.mark.time_limit(600)
def test_a_million_guests(monkeypatch):
    """core/member/unjoined.c at its full size."""
    monkeypatch.setenv("WEFT_MILLION", "1")
    subprocess.run([f"{build_directory()}/test/unit/unit-core", "core/member/unjoined/"],
                   check=True)
