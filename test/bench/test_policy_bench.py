# SPDX-License-Identifier: Apache-2.0
"""test/bench/policy runs: each network refuses a stranger, and each load gets through."""

import os
import shutil
import subprocess

import pytest

from wefttest import SOURCE, Skip

pytestmark = [pytest.mark.root, pytest.mark.slow]


def test_policy_bench():
    if not shutil.which("ipset") or not os.path.isdir("/proc/sys/net/bridge"):
        raise Skip("the shapes of the other networks need ipset and br_netfilter")
    text = subprocess.check_output([f"{SOURCE}/test/bench/policy", "--policies", "20", "--pods",
                                    "3", "--runs", "1", "--ms", "30"], text=True)
    print(text)
    assert len(text.splitlines()) == 11, "lines"
