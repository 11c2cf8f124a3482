#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=sim/worlds time=900
"""Random worlds with fixed seeds. Prints the command of each world that fails."""

import os
import pathlib
import subprocess
import sys

import worlds

BUILD = os.environ.get("WEFT_BUILD", pathlib.Path(__file__).resolve().parents[2] / "build")
COUNT = 200 if os.environ.get("WEFT_TIER") == "long" else 13


def fails(seed):
    argv = [f"{BUILD}/test/sim/sim", *worlds.arguments(seed)]
    done = subprocess.run(argv, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          errors="replace", check=False)
    if done.returncode:
        print("FAIL " + " ".join(argv), *done.stdout.splitlines()[-3:], sep="\n     ", flush=True)
    return done.returncode != 0


if __name__ == "__main__":
    failed = sum(map(fails, range(1, COUNT + 1)))
    print(f"{COUNT} worlds, {failed} failed")
    sys.exit(failed > 0)
