# SPDX-License-Identifier: Apache-2.0
"""Only the networks of --no-masquerade-to see a pod's own address, also if a node is among them."""

import pytest

from wefttest import Cluster, traffic
from wefttest.layout import RANGE, UNDERLAY

pytestmark = pytest.mark.cores(0.25)

ROUTER = f"{UNDERLAY}.1"


def test_only_listed_networks_see_the_pod():
    def source_at(place, address):
        with traffic.listen(place, False, "tcp", 80) as server:
            return traffic.connect(pod, address, 80, server)
    with Cluster(3, [f"--no-masquerade-to={ROUTER}/32,fd00::/8,{UNDERLAY}.12/32"]) as cluster:
        n1, n2, n3 = cluster.nodes
        pod = n1.add_pod("client")
        cluster.wait_connected()
        cluster.router.ip(f"route add {RANGE} via {n1.address}")
        assert source_at(cluster.router, ROUTER) == pod.address
        assert source_at(n2, n2.address) == pod.address
        assert source_at(n3, n3.address) == n1.address
