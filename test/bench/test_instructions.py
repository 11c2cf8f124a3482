# SPDX-License-Identifier: Apache-2.0
"""The way from pod to pod does not get longer. Counts of instructions on Debian's Linux 6.12 do not
depend on this machine's load."""

import os

import pytest

from wefttest import build_directory, ebpf
from wefttest.bench.shapes import ACROSS, BY_SERVICE, LOCAL
from wefttest.shared.bench_dataplane import run_bench
from wefttest.vm.kernels import Kernel

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(1800)]

# Thousand instructions with eBPF. Counters and checks may add SLACK.
EBPF_GOALS = {("connections", ACROSS): 155, ("connections", BY_SERVICE): 245,
              ("connections", LOCAL): 130, ("round_trips", ACROSS): 39,
              ("pooled_round_trips", ACROSS): 50, ("datagrams", ACROSS): 13.2}
SLACK = 1.05
# In each row, the first network takes at most this multiple of the second one's instructions.
EBPF_BOUNDS = [("weft_ebpf_policy", "weft_policy", 1.10)]
BOUNDS = [("weft", "flannel", 1.06), ("weft", "weft_off", 1.02)]
# The most thousands without eBPF.
GOALS = {("round_trips", ACROSS): {"weft": 57, "weft_off": 86, "weft_wireguard": 132},
         ("round_trips", LOCAL): {"weft": 33.9, "weft_off": 48},
         ("datagrams", ACROSS): {"weft": 25.5, "weft_off": 37},
         ("datagrams", LOCAL): {"weft": 11.3, "weft_off": 17.3}}


def test_instructions():
    os.environ["WEFT_VM_KERNEL"] = "6.12"
    Kernel("6.12")
    machine, rows = run_bench("--instructions")
    assert machine["fast_path"] == "flowtable", "the fast path"
    has_ebpf = ebpf.is_built(build_directory())
    goals = [(key, name, most * 1000) for key in GOALS for name, most in GOALS[key].items()]
    goals += [(key, name, rows[key][other] * factor) for key in rows
              for name, other, factor in BOUNDS + EBPF_BOUNDS * has_ebpf]
    goals += [(key, "weft_ebpf", most * 1000 * SLACK) for key, most in EBPF_GOALS.items()
              if has_ebpf]
    assert [f"{key}: {name} takes {rows[key][name]}, the goal is {most:.0f}"
                  for key, name, most in goals if rows[key][name] > most] == [], "missed goals"
