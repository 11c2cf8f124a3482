# SPDX-License-Identifier: Apache-2.0
"""Repeats some tests of the gate on Debian's kernel. Unlike some hosts' kernels it has flowtables
and announces FDB changes twice, and these tests notice the difference."""

import pytest

from wefttest import SOURCE, step
from wefttest.vm import guest

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(1800)]

SCRIPTS = ("dataplane/test_kernel.py", "dataplane/test_repair.py", "dataplane/test_ebpf_random.py",
           "dataplane/test_kernel_drift.py", "policy/test_policy.py", "ruleset/test_nft.py")


def test_debian_kernel():
    for script in SCRIPTS:
        step(script)
        assert guest.run([f"{SOURCE}/test/rig/{script}"]) == 0, f"exit code of {script}"
