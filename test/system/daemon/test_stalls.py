# SPDX-License-Identifier: Apache-2.0
"""The agent while the kernel or the disk keeps it waiting."""

import re
import shutil
import subprocess

import pytest

from wefttest import Cluster, wait_until
from wefttest.agent import SLOW_TURN

pytestmark = pytest.mark.cores(0.25)


def test_a_slow_turn_is_logged_with_its_cause():
    if not shutil.which("strace"):
        pytest.skip("strace is not installed")
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        node.agent.wait_first_pass()

        def slow_updates():
            return [int(ms) for ms in re.findall(
                rf"warn {SLOW_TURN} \d+ ms; for (\d+) ms it was updating the kernel -> ",
                node.agent.log_text()) if int(ms) >= 1100]

        # Every netlink request of the event loop now takes 1.1 s.
        tracer = node.popen("strace", "-o", "/dev/null", "-e", "inject=sendto:delay_exit=1100ms",
                            "-e", "trace=sendto", "-p", node.agent.pid, stderr=subprocess.PIPE,
                            text=True)
        try:
            assert "attached" in tracer.stderr.readline(), "strace is not attached"
            node.run("ip", "route", "flush", "type", "unreachable")
            wait_until(slow_updates, 60, "a line about the slow turn", [node.agent.process])
        finally:
            tracer.terminate()
            tracer.wait()
