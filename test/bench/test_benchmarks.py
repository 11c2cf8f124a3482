# SPDX-License-Identifier: Apache-2.0
"""Each benchmark still works. It runs with small sizes here, and its times are not judged."""

import os
import shutil
import subprocess

import pytest

from wefttest import build_directory

pytestmark = [pytest.mark.search("bench"), pytest.mark.time_limit(1200)]


@pytest.mark.root
@pytest.mark.exclusive
@pytest.mark.parametrize("command", [
    "blocks",
    "churn --seconds=1",
    "cni --pods=10 --rounds=1 --present=100",
    "dataplane --runs=1 --ms=10 --load=round_trips --rival=flannel --rival=swarm --rival=nebula "
    "--rival=tailscale",
    "docker --rounds=1 --stopped=1",
    "flows --agents=3 --edges=500",
    "kube --pods=6 --rounds=1",
    "lines --seconds=1 --warm=1",
    "moves storm --minutes=1",
    "names --pods=2 --rounds=1",
    "netlink --peers=1000 --repetitions=1",
    "publish --runs=1",
    "start --runs=1 --idle=5",
    "store",
], ids=lambda command: command.split()[0])
def test_benchmark_runs(run_benchmark, command):
    run_benchmark(command)


@pytest.mark.root
def test_policy_benchmark_runs(run_benchmark):
    """Each network refuses a stranger, and each load gets through."""
    if not shutil.which("ipset") or not os.path.isdir("/proc/sys/net/bridge"):
        pytest.skip("the shapes of the other networks need ipset and br_netfilter")
    assert len(run_benchmark("policy --policies 20 --pods 3 --runs 1 --ms 30")) == 11


@pytest.mark.parametrize("kinds", [3000, 30000])
def test_slices_stay_small(kinds):
    """1,000 nodes with 30,000 pods, ten of a kind or each with its own labels as in a StatefulSet:
    memory, a joiner's bytes, and those of one change."""
    subprocess.run([f"{build_directory()}/test/bench/slices", "1005", "30", str(kinds)], check=True)
