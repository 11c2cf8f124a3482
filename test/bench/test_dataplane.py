#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=bench-dataplane time=120 needs=root tier=ci
"""test/bench/dataplane runs, and each load gets through each network."""

import json
import subprocess

import bench
import check


def run_bench(*options):
    """Its first line, and the others by load and place."""
    text = subprocess.check_output([f"{bench.ROOT}/test/bench/dataplane", *options], text=True)
    print(text)
    machine, *rows = map(json.loads, text.splitlines())
    return machine, {(row["load"], row["place"]): row for row in rows}


def test():
    _, rows = run_bench("--runs", "1", "--ms", "10")
    check.must_equal(len(rows), 17, "rows")


if __name__ == "__main__":
    check.main(test)
