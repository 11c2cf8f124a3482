# SPDX-License-Identifier: Apache-2.0
"""A gateway that has left the cluster will not come back, so it must not be reported as down."""

import pytest

from wefttest import Cluster

pytestmark = [pytest.mark.story, pytest.mark.cores(0.25)]


def test_gateway_that_left_is_not_called_down():
    with Cluster(2) as cluster:
        n1, n2 = cluster.nodes
        n1.weftctl("route", "add", "198.51.100.0/24", "via", "n2", "--network=shop")
        n2.weftctl("leave", "--yes")
        fault = n1.agent.wait_fault("no-gateway")
        assert "n2 has left the cluster" in fault["what"]
        assert "start" not in fault["next"]
        assert "n2 (left)" in n1.weftctl("route", "list")
        route, = n1.weftctl_json("route", "list")["routes"]
        assert route["gateways"] == [{"node": "n2", "down": True, "waits": False}]
