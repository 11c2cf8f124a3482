# SPDX-License-Identifier: Apache-2.0
"""Pairs rest on a LAN too, where they do not encrypt."""

import pytest

from wefttest import Cluster, lines, traffic

pytestmark = [pytest.mark.slow, pytest.mark.cores(0.25)]


def test_idle_pair_is_quiet():
    with Cluster(2) as cluster:
        traffic.wait_open(dial := traffic.Dial(*cluster.attach_pods(1)))
        lines.assert_idles(lambda: lines.link_bytes(cluster.underlay, "n1"), most=200)
        traffic.assert_verdicts(allowed=[dial])
