# SPDX-License-Identifier: Apache-2.0
"""test/bench/dataplane runs, and each load gets through each network."""


import pytest

from wefttest.shared.bench_dataplane import run_bench

pytestmark = [pytest.mark.root, pytest.mark.ci]


def test_dataplane():
    _, rows = run_bench("--runs", "1", "--ms", "10")
    assert len(rows) == 17, "rows"
