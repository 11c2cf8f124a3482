#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=sim/worlds time=900
"""Random worlds with fixed seeds. Prints the command of each world that fails. At least half of the
worlds must run the settings that we ship."""

import os
import pathlib
import subprocess
import sys

import worlds

BUILD = os.environ.get("WEFT_BUILD", pathlib.Path(__file__).resolve().parents[2] / "build")
COUNT = 200 if os.environ.get("WEFT_TIER") == "long" else 13


def command(seed):
    return [f"{BUILD}/test/sim/sim", *worlds.arguments(seed)]


def has_defaults(seed):
    plan = subprocess.check_output([*command(seed), "--plan"], text=True)
    return "defaults 1" in plan.splitlines()


def check_share(count):
    share = sum(map(has_defaults, range(1, count + 1)))
    print(f"{share} of {count} worlds have the default settings")
    if 2 * share < count:
        sys.exit("FAIL that is less than half")


def fails(seed):
    argv = command(seed)
    done = subprocess.run(argv, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          errors="replace", check=False)
    if done.returncode:
        print("FAIL " + " ".join(argv), *done.stdout.splitlines()[-3:], sep="\n     ", flush=True)
    return done.returncode != 0


if __name__ == "__main__":
    for count in sorted({COUNT, len(worlds.SIZES)}):
        check_share(count)
    failed = sum(map(fails, range(1, COUNT + 1)))
    print(f"{COUNT} worlds, {failed} failed")
    sys.exit(failed > 0)
