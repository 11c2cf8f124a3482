# SPDX-License-Identifier: Apache-2.0
"""Each benchmark still works. It runs with small sizes here, and its times are not judged."""

import subprocess

import pytest

from wefttest import SOURCE, build_directory
from wefttest.context import SKIP

pytestmark = [pytest.mark.slow, pytest.mark.time_limit(1200)]


@pytest.mark.root
@pytest.mark.exclusive
@pytest.mark.parametrize("command", [
    "blocks",
    "cni --pods=10 --rounds=1 --present=100",
    "kube --pods=6 --rounds=1",
    "netlink --peers=1000 --repetitions=1",
    "start --runs=1 --idle=5",
    "store",
], ids=lambda command: command.split()[0])
def test_benchmark_runs(command, monkeypatch):
    monkeypatch.setenv("WEFT_BUILD", build_directory())
    done = subprocess.run(f"{SOURCE}/test/bench/{command}".split(), stdout=subprocess.PIPE,
                          text=True, check=False)
    if done.returncode == SKIP:
        pytest.skip(done.stdout.splitlines()[-1])
    assert done.returncode == 0, done.stdout


@pytest.mark.parametrize("kinds", [3000, 30000])
def test_slices_stay_small(kinds):
    """1,000 nodes with 30,000 pods, ten of a kind or each with its own labels as in a StatefulSet:
    memory, a joiner's bytes, and those of one change."""
    subprocess.run([f"{build_directory()}/test/bench/slices", "1005", "30", str(kinds)], check=True)
