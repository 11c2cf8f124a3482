# SPDX-License-Identifier: Apache-2.0
"""60 agents get almost no CPU for a while. Their replies are late, so every pair searches for a
relay. These searches must move nothing, and must not keep the CPUs busy afterwards.
On CPUs that are fast enough for all these searches, this test proves less."""

import os

import pytest

from wefttest.many import Many
from wefttest.relays import count_moves, starve
from wefttest.verdicts import wait_no_fault

pytestmark = [pytest.mark.search("variants"), pytest.mark.unsanitized, pytest.mark.exclusive,
              pytest.mark.time_limit(600)]


def test_cluster_recovers_from_starvation():
    os.sched_setaffinity(0, list(os.sched_getaffinity(0))[:2])
    with Many(60) as cluster:
        starve(90)
        wait_no_fault(cluster.nodes)
        assert count_moves(cluster.nodes) == 0
