# SPDX-License-Identifier: Apache-2.0
"""Repeats some tests of the gate on Debian's kernel. Unlike some hosts' kernels it announces FDB
changes twice, and these tests notice the difference."""

import pytest

from wefttest import SOURCE
from wefttest.vm import guest

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(1500)]

FILES = ("dataplane/test_kernel.py", "dataplane/test_kernel_drift.py", "dataplane/test_repair.py",
         "ebpf/test_random.py", "policy/test_policy.py", "ruleset/test_nft.py")


def test_gate_tests_pass_on_debian_kernel():
    assert guest.run(guest.pytest_command(*(f"{SOURCE}/test/system/{file}" for file in FILES))) == 0
