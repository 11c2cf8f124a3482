# SPDX-License-Identifier: Apache-2.0
"""A device drops packets for a moment when it gets a qdisc, so that must precede the first pod."""

from wefttest import Cluster
from wefttest.capabilities import skip_without_shaping


def test_ready_node_has_its_qdiscs_before_the_programs_come():
    with Cluster(1, wants=["weft-dns"]) as cluster:
        node, = cluster.nodes
        skip_without_shaping(node)
        for device in ("eth0", "weft-vx"):
            assert "clsact" in node.run("tc", "qdisc", "show", "dev", device)
