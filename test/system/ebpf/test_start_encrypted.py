# SPDX-License-Identifier: Apache-2.0
"""A device drops packets for a moment when it gets a qdisc, so that must precede its traffic.
ebpf/test_start.py checks the devices that need no WireGuard."""

import pytest

from wefttest import Cluster
from wefttest.routes import wait_device

pytestmark = [pytest.mark.slow, pytest.mark.kernel("ebpf", "wireguard")]


def test_wireguard_device_has_its_qdisc_before_the_programs_come():
    with Cluster(2, ["--encrypt=all"], wants=["weft-dns"]) as cluster:
        wait_device(*cluster.attach_pods(1), "weft-wg")
        for node in cluster.nodes:
            assert "clsact" in node.run("tc", "qdisc", "show", "dev", "weft-wg")
