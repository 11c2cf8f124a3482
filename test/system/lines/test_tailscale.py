# SPDX-License-Identifier: Apache-2.0
"""Tailscale is the bar for direct paths. To see both matrices, run this with -rP."""

import pytest

from wefttest import direct_pairs
from wefttest.vm import encrypted

pytestmark = [pytest.mark.search("variants"), pytest.mark.time_limit(1800)]


def test_pairs_that_tailscale_connects_directly_are_direct():
    encrypted.skip_without_wg()
    print(direct_pairs.table("Tailscale", theirs := direct_pairs.with_tailscale()))
    assert theirs, "there is nothing to compare with"
    print(direct_pairs.table("Weft", ours := direct_pairs.with_weft()))
    assert [pair for pair in theirs if pair not in ours] == []
