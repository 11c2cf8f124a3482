# SPDX-License-Identifier: Apache-2.0
"""Debian's containerd makes and removes pods through the CRI, with the configuration that the agent
installs: addresses, hostPorts, bandwidth, and the agent or containerd killed."""

import pytest

from wefttest.runtimes import cri, scenes

pytestmark = [pytest.mark.root, pytest.mark.ci]


def test_containerd():
    with cri.Cluster(2, flags=scenes.FLAGS) as cluster:
        scenes.play(cluster, "1.")
