#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=sim/cases time=300
"""Each plan in cases/ once failed and must hold now, with its own seed and the next ones: a change
of the agent moves the timing. A case that names a mutant must still catch it. And the shrinker
must make a short case of a mutant's long run."""

import os
import pathlib
import re
import runpy
import subprocess
import sys

HERE = pathlib.Path(__file__).parent
SIM = os.path.join(os.environ.get("WEFT_BUILD", HERE / "../../build"), "test/sim/sim")
failure = runpy.run_path(str(HERE / "shrink"))["failure"]


def judge(name, text):
    notes = dict(re.findall(r"^# (\w+): (\S+)", text, re.M))
    plan, first = text.splitlines(), int(notes["seed"])
    for seed in range(first, first + 8):
        if said := failure(SIM, plan, seed):
            sys.exit(f"FAIL sim --replay {name} --seed {seed}: {said}")
    if "mutant" in notes and not any(
            (failure(SIM, plan, seed, notes["mutant"]) or "").startswith(notes["found"] + " ")
            for seed in range(first, first + 100)):
        sys.exit(f"FAIL {name} no longer catches the mutant {notes['mutant']}")
    print(f"ok {name}")


def main():
    for path in sorted((HERE / "cases").iterdir()):
        judge(path, path.read_text())
    runs = ([SIM, "--seed", str(seed), "--mutant", "answer_first", "--minutes", "30"]
            for seed in range(1, 21))
    failing = next(run for run in runs if subprocess.run(run, capture_output=True).returncode)
    case = subprocess.run([HERE / "shrink", *failing],
                          stdout=subprocess.PIPE, text=True, check=True).stdout
    print(case)
    if len(case.splitlines()) > 8:
        sys.exit("FAIL the shrinker leaves more than eight lines")
    judge("the shrunken case", case)


main()
