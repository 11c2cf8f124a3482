#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=bench-instructions time=900 needs=root tier=long
"""The way from pod to pod does not get longer. Counts of instructions on Debian's Linux 6.12 repeat
to 1 % under any load. All but one are compared with the bare link's, which an update of the kernel
moves as well."""

import os
import sys

import bench
import check
import ebpf
from test_dataplane import run_bench

sys.path.append(os.path.join(bench.ROOT, "test", "vm"))

from kernels import Kernel  # noqa: E402

# Least ratios of bare link to Weft: with the flowtable, and with --fast-path=off.
GOALS = {("round_trips", "across nodes"): (0.52, 0.36),
         ("round_trips", "on one node"): (0.86, 0.63),
         ("packets", "across nodes"): (0.32, 0.225),
         ("packets", "on one node"): (0.76, 0.50)}
ROUND_TRIP_MAX = 55200  # across nodes, with the flowtable
EBPF_GOALS = {"round_trips": 0.71, "packets": 0.56}  # across nodes, if weft-fast is built
WIREGUARD_GOAL = 0.22  # bare link to a round trip with --encrypt=all
CONNECTIONS_GOAL = 0.98  # of the rate with --fast-path=off: adding a flow has its price


def test():
    os.environ["WEFT_VM_KERNEL"] = "6.12"
    Kernel("6.12")
    machine, rows = run_bench("--instructions", "--runs", "5")
    check.must_equal(machine["fast_path"], "flowtable", "the fast path")
    trip = rows["round_trips", "across nodes"]
    check.must(trip["weft"] < ROUND_TRIP_MAX,
               f"a round trip takes {trip['weft']} instructions, the goal is under "
               f"{ROUND_TRIP_MAX}. The bare link takes {trip['bare']}, and took 29100 at first")
    check.must(trip["bare"] / trip["weft_wireguard"] >= WIREGUARD_GOAL,
               f"an encrypted round trip takes {trip['weft_wireguard']} instructions")
    for key, goals in GOALS.items():
        for name, goal in zip(("weft", "weft_off"), goals):
            ratio = rows[key]["bare"] / rows[key][name]
            check.must(ratio >= goal, f"{key}: bare / {name} is {ratio:.3f}, the goal {goal}")
        check.must(rows[key]["beats_flannel"], f"{key}: flannel's shape takes fewer instructions")
    for load, goal in EBPF_GOALS.items() if ebpf.is_built(check.build_directory()) else ():
        ratio = rows[load, "across nodes"]["weft_ebpf_to_bare"]["ratio"]
        check.must(ratio >= goal, f"{load}: bare / weft_ebpf is {ratio}, the goal {goal}")
    for place in ("across nodes", "on one node"):
        ratio = rows["connections", place]["weft_to_weft_off"]["ratio"]
        check.must(ratio >= CONNECTIONS_GOAL, f"connections {place}: {ratio} of the slow path's")


if __name__ == "__main__":
    check.main(test)
