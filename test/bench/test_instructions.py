# SPDX-License-Identifier: Apache-2.0
"""The way from pod to pod does not get longer. Counts of instructions on Debian's Linux 6.12 do not
depend on this machine's load."""

import json

import pytest

from wefttest import ebpf
from wefttest.bench.shapes import ACROSS, BY_SERVICE, LOCAL
from wefttest.vm.kernels import Kernel

pytestmark = [pytest.mark.root, pytest.mark.search("bench"), pytest.mark.time_limit(1800)]

# Thousand instructions, as they were last measured. Connections vary by 3 %.
MEASURED = {
    ("connections", ACROSS): {"weft": 320, "weft_wireguard": 571},
    ("connections", BY_SERVICE): {"weft": 324},
    ("connections", LOCAL): {"weft": 194},
    ("round_trips", ACROSS): {"weft": 40.3, "weft_off": 92, "weft_wireguard": 129},
    ("round_trips", BY_SERVICE): {"weft": 41.2},
    ("round_trips", LOCAL): {"weft": 32.1, "weft_off": 51},
    ("pooled_round_trips", ACROSS): {"weft": 52.3},
    ("datagrams", ACROSS): {"weft": 14.3, "weft_off": 41.2},
    ("datagrams", LOCAL): {"weft": 10.2, "weft_off": 19.7},
}
SLACK = 1.10


@pytest.fixture(scope="module")
def rows(run_benchmark):
    """The instructions of each network, by load and place."""
    ebpf.skip_unless_built()
    Kernel("6.12")  # skips if there can be no guest
    machine, *found = map(json.loads,
                          run_benchmark("dataplane --instructions --rival=flannel",
                                        WEFT_VM_KERNEL="6.12"))
    assert machine["fast_path"] == "ebpf"
    return {(row["load"], row["place"]): row for row in found}


@pytest.mark.parametrize("key", MEASURED, ids=" ".join)
def test_path_is_no_longer_than_it_was(rows, key):
    assert {name: rows[key][name] for name, was in MEASURED[key].items()
            if rows[key][name] > was * 1000 * SLACK} == {}


@pytest.mark.parametrize("network, other, factor", [
    ("weft_open", "flannel", 1.10),  # the closest: connections on one node
    ("weft", "weft_off", 1.02),
])
def test_network_keeps_up_with_another(rows, network, other, factor):
    assert [row for row in rows.values() if row[network] > row[other] * factor] == []
