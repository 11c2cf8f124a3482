# SPDX-License-Identifier: Apache-2.0
"""test/bench/dataplane runs."""

import json

import pytest

pytestmark = [pytest.mark.root, pytest.mark.ci]


def test_each_load_gets_through_each_network(run_benchmark):
    _, *rows = map(json.loads, run_benchmark("dataplane --runs 1 --ms 10"))
    assert len({(row["load"], row["place"]) for row in rows}) == 19
