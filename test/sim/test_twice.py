#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=sim/twice time=900 ci=again
"""Each seed runs twice: no violation, and the same trace. A trace that depends on addresses or on
uninitialised memory differs. If WEFT_BUILD_SANITIZED is set, the second run uses that build, which
also finds a dependence on the compiler."""

import json
import os
import pathlib
import shlex
import subprocess
import sys

FIELDS = ("seed", "nodes", "events", "violations", "simulated_s", "real_s", "trace")
# (seed, nodes, simulated minutes): three nodes, thirty, and a long life are all there.
RUNS = [(1, 3, 10), (2, 5, 5)]
LONG_RUNS = [(3, 9, 10), (4, 3, 240), (5, 7, 60), (6, 12, 30), (7, 30, 5)]


def run(argv):
    """(exit code, the JSON line or {}, all output); the line is the last that begins with {"""
    print("$ " + shlex.join(argv), flush=True)
    done = subprocess.run(argv, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          errors="replace", check=False)
    lines = [line for line in done.stdout.splitlines() if line.startswith("{")]
    try:
        return done.returncode, json.loads(lines[-1]) if lines else {}, done.stdout
    except json.JSONDecodeError:
        return done.returncode, {}, done.stdout


def content(argv):
    """The result of a run that must be without violation, or None after saying what is wrong."""
    code, result, output = run(argv)
    missing = [field for field in FIELDS if field not in result]
    if code != 0 or result.get("violations") != 0:
        print(output)
        print(f"exit code {code}, violations {result.get('violations')}: expected 0 and 0")
        return None
    if missing:
        print(f"{output}\nits JSON line lacks {', '.join(missing)}")
        return None
    if result["events"] <= 0:
        print(f"{output}\nnothing happened: a run without events proves nothing")
        return None
    print(json.dumps(result))
    return result


def seed(fast, careful, number, nodes, minutes):
    arguments = ["--seed", str(number), "--nodes", str(nodes), "--minutes", str(minutes)]
    first = content([fast, *arguments])
    second = content([careful, *arguments]) if first else None
    if not first or not second:
        return 1
    for field in ("seed", "nodes", "events", "simulated_s", "trace"):
        if first[field] != second[field]:
            print(f"the two runs differ in {field}: {first[field]} and {second[field]}")
            return 1
    return 0


def main():
    release = os.environ.get("WEFT_BUILD", pathlib.Path(__file__).resolve().parents[2] / "build")
    programs = [f"{build}/test/sim/sim"
                for build in (release, os.environ.get("WEFT_BUILD_SANITIZED", release))]
    runs = RUNS + LONG_RUNS * (os.environ.get("WEFT_TIER") == "long")
    return max(seed(*programs, *one) for one in runs)


if __name__ == "__main__":
    sys.exit(main())
