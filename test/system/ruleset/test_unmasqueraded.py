# SPDX-License-Identifier: Apache-2.0
"""Only the networks of --no-masquerade-to see a pod's own address, also if a node is among them."""

import pytest

from wefttest import Cluster, traffic
from wefttest.layout import RANGE, UNDERLAY

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]


def test_unmasqueraded():
    router = f"{UNDERLAY}.1"
    with Cluster(3, [f"--no-masquerade-to={router}/32,fd00::/8,{UNDERLAY}.12/32"]) as cluster:
        n1, n2, n3 = cluster.nodes
        pod = cluster.attach_pods(1)[0]
        cluster.wait_connected()
        cluster.router.ip(f"route add {RANGE} via {n1.address}")
        for place, address, seen in ((cluster.router, router, pod), (n2, n2.address, pod),
                                     (n3, n3.address, n1)):
            server = traffic.start_server(place, "tcp", place.name, 80)
            assert traffic.ask(pod, address, 80)["client"] == seen.address, f"seen by {address}"
            traffic.stop(server)
