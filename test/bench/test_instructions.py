# SPDX-License-Identifier: Apache-2.0
"""The way from pod to pod does not get longer. Counts of instructions on Debian's Linux 6.12 do not
depend on this machine's load."""

import json

import pytest

from wefttest import ebpf
from wefttest.bench.shapes import ACROSS, BY_SERVICE, LOCAL
from wefttest.vm.kernels import Kernel

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(1800)]

# Thousand instructions with eBPF. Counters and checks may add SLACK.
EBPF_GOALS = {("connections", ACROSS): 155, ("connections", BY_SERVICE): 245,
              ("connections", LOCAL): 130, ("round_trips", ACROSS): 39,
              ("pooled_round_trips", ACROSS): 50, ("datagrams", ACROSS): 13.2}
SLACK = 1.05
# The most thousands without eBPF.
GOALS = {("round_trips", ACROSS): {"weft": 57, "weft_off": 86, "weft_wireguard": 132},
         ("round_trips", LOCAL): {"weft": 33.9, "weft_off": 48},
         ("datagrams", ACROSS): {"weft": 25.5, "weft_off": 37},
         ("datagrams", LOCAL): {"weft": 11.3, "weft_off": 17.3}}


@pytest.fixture(scope="module")
def rows(run_benchmark):
    """The instructions of each network, by load and place."""
    Kernel("6.12")  # skips if there can be no guest
    machine, *found = map(json.loads,
                          run_benchmark("dataplane --instructions", WEFT_VM_KERNEL="6.12"))
    assert machine["fast_path"] == "flowtable"
    return {(row["load"], row["place"]): row for row in found}


@pytest.mark.parametrize("key", GOALS, ids=" ".join)
def test_kernel_path_meets_its_goals(rows, key):
    assert {name: rows[key][name] for name, most in GOALS[key].items()
            if rows[key][name] > most * 1000} == {}


@pytest.mark.parametrize("key", EBPF_GOALS, ids=" ".join)
def test_ebpf_meets_its_goal(rows, key):
    ebpf.skip_unless_built()
    assert rows[key]["weft_ebpf"] <= EBPF_GOALS[key] * 1000 * SLACK


@pytest.mark.parametrize("network, other, factor", [
    ("weft", "flannel", 1.06),
    ("weft", "weft_off", 1.02),
    ("weft_ebpf_policy", "weft_policy", 1.10),
])
def test_network_keeps_up_with_another(rows, network, other, factor):
    if "ebpf" in network:
        ebpf.skip_unless_built()
    assert [row for row in rows.values() if row[network] > row[other] * factor] == []
