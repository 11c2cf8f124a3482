# SPDX-License-Identifier: Apache-2.0
"""test/bench/gossip runs, and the figures that no load can change meet their goals."""

import json

import pytest

from wefttest import is_long

pytestmark = [pytest.mark.root, pytest.mark.slow]

# With 10,000 peers, as last measured, and a tenth more. The goal for the RSS is 10, without the
# 3.6 MiB of the eBPF tables.
RSS_MIB = 14.23 * 1.1
HEAP_MIB = 4.85 * 1.1
MEMORY_MIB = {"rss_peak_mib": RSS_MIB, "leader_rss_mib": RSS_MIB,
              "core_heap_mib": HEAP_MIB, "leader_heap_mib": HEAP_MIB}
GOALS = {"idle_bytes_per_s": 700, "change_reaches_all_s": 0.3, "crash_shows_s": 35,
         "statement_kernel_wants": 0, "move_kernel_wants": 1, "version_kernel_wants": 1}


def most_peers():
    return 10000 if is_long() else 1200


@pytest.fixture(scope="module")
def figures(run_benchmark):
    """By the number of peers and the figure's name."""
    sizes = " ".join(map(str, sorted({30, 1200, most_peers()})))
    lines = map(json.loads, run_benchmark(f"gossip {sizes}"))
    return {(line["n"], line["figure"]): line["value"] for line in lines}


@pytest.mark.parametrize("name", GOALS)
def test_small_cluster_meets_the_goal(figures, name):
    assert figures[30, name] <= GOALS[name]


def test_power_cut_is_estimated(figures):
    assert (1200, "power_cut_s") in figures


@pytest.mark.parametrize("name", MEMORY_MIB)
def test_large_cluster_fits_into_memory(figures, name):
    assert figures[most_peers(), name] < MEMORY_MIB[name]


@pytest.mark.parametrize("role", ["leader", "busy_leader"])
def test_leader_holds_no_copy_of_the_ledger(figures, role):
    """A copy would take 1 MiB."""
    assert figures[1200, f"{role}_heap_mib"] - figures[1200, "core_heap_mib"] < 0.5
