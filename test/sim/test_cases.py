# SPDX-License-Identifier: Apache-2.0
"""Each plan in cases/ once failed and must hold now, with its own seed and the next ones: a change
of the agent moves the timing. A case that names a mutant must still catch it."""

import pathlib
import re
import runpy
import subprocess

import pytest

from wefttest import build_directory

pytestmark = pytest.mark.ci

HERE = pathlib.Path(__file__).parent
failure = runpy.run_path(str(HERE / "shrink"))["failure"]


@pytest.fixture
def program():
    return f"{build_directory()}/test/sim/sim"


def assert_holds(program, case):
    notes = dict(re.findall(r"^# (\w+): (\S+)", case, re.M))
    plan, first = case.splitlines(), int(notes["seed"])
    for seed in range(first, first + 8):
        assert not failure(program, plan, seed), f"with --seed {seed}"
    if "mutant" in notes:
        found = (failure(program, plan, seed, notes["mutant"]) or ""
                 for seed in range(first, first + 100))
        assert any(said.startswith(notes["found"] + " ") for said in found), "the mutant survives"


@pytest.mark.parametrize("name", sorted(path.name for path in (HERE / "cases").iterdir()))
def test_case(program, name):
    assert_holds(program, (HERE / "cases" / name).read_text())


def test_shrink_makes_a_short_case_of_a_long_run(program):
    runs = ([program, "--seed", str(seed), "--mutant", "answer_first", "--minutes", "30"]
            for seed in range(1, 21))
    failing = next(run for run in runs if subprocess.run(run, capture_output=True).returncode)
    case = subprocess.check_output([HERE / "shrink", *failing], text=True)
    assert len(case.splitlines()) <= 8, case
    assert_holds(program, case)
