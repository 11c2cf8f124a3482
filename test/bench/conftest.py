# SPDX-License-Identifier: Apache-2.0
"""Runs the benchmarks for the tests of this folder."""

import os
import subprocess

import pytest

from wefttest import SOURCE, build_directory
from wefttest.context import SKIP


@pytest.fixture(scope="session")
def run_benchmark():
    """run_benchmark("start --runs=1") returns the lines that this script prints."""
    def run(command, **env):
        program, *arguments = command.split()
        done = subprocess.run([f"{SOURCE}/test/bench/{program}", *arguments], text=True,
                              env={**os.environ, "WEFT_BUILD": build_directory(), **env},
                              stdout=subprocess.PIPE, check=False)
        print(done.stdout)
        if done.returncode == SKIP:
            pytest.skip(done.stdout.splitlines()[-1])
        assert done.returncode == 0
        return done.stdout.splitlines()
    return run
