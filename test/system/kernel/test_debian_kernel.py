# SPDX-License-Identifier: Apache-2.0
"""Repeats some tests of the gate on Debian's kernel. Unlike some hosts' kernels it announces FDB
changes twice, and these tests notice the difference."""

import pytest

from wefttest import SOURCE
from wefttest.vm import guest

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(1500)]

FILES = ("dataplane/test_kernel_drift.py", "dataplane/test_repair.py", "ruleset/test_nft.py")
# The other tests on this kernel already depend on most of what these check.
MORE_FILES = ("dataplane/test_kernel.py", "ebpf/test_random.py", "policy/test_policy.py")


@pytest.mark.parametrize("files", [
    pytest.param(FILES, id="repairs"),
    pytest.param(MORE_FILES, id="more", marks=pytest.mark.search("variants"))])
def test_gate_tests_pass_on_debian_kernel(files):
    assert guest.run(guest.pytest_command(*(f"{SOURCE}/test/system/{file}" for file in files))) == 0
