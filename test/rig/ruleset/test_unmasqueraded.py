#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=unmasqueraded time=60 needs=root
"""Only the networks of --no-masquerade-to see a pod's own address, also if a node is among them."""

import rigroot  # noqa: F401 - test/rig's modules
import check
import probe
from check import Cluster, must_equal
from node import RANGE, UNDERLAY


def test():
    router = f"{UNDERLAY}.1"
    with Cluster(3, [f"--no-masquerade-to={router}/32,fd00::/8,{UNDERLAY}.12/32"]) as cluster:
        n1, n2, n3 = cluster.nodes
        pod = cluster.attach_pods(1)[0]
        cluster.wait_connected()
        cluster.router.ip(f"route add {RANGE} via {n1.address}")
        for place, address, seen in ((cluster.router, router, pod), (n2, n2.address, pod),
                                     (n3, n3.address, n1)):
            server = probe.start_server(place, "tcp", place.name, 80)
            must_equal(probe.ask(pod, address, 80)["client"], seen.address, f"seen by {address}")
            probe.stop(server)


if __name__ == "__main__":
    check.main(test)
