# SPDX-License-Identifier: Apache-2.0
"""60 agents get almost no CPU for a while. Their replies are late, so every pair searches for a
relay. These searches must not keep the CPUs busy after the other load has ended.
On CPUs that are fast enough for all these searches, this test proves less."""

import os
import subprocess

import pytest

from wefttest.many import Many
from wefttest.verdicts import wait_no_fault

pytestmark = [pytest.mark.slow, pytest.mark.release, pytest.mark.exclusive,
              pytest.mark.time_limit(600)]

BUSY_LOOP = "read; SECONDS=0; while ((SECONDS < 90)); do :; done"


def starve():
    # The scheduler may share the CPUs among sessions, and each agent has its own.
    loops = [subprocess.Popen(["bash", "-c", BUSY_LOOP], stdin=subprocess.PIPE,
                              start_new_session=True) for _ in range(600)]
    for loop in loops:
        loop.stdin.close()
    for loop in loops:
        loop.wait()


def test_cluster_recovers_from_starvation():
    os.sched_setaffinity(0, list(os.sched_getaffinity(0))[:2])
    with Many(60) as cluster:
        starve()
        wait_no_fault(cluster.nodes)
