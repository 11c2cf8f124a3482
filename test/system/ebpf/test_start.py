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


def test_card_gets_its_qdisc_with_an_address_that_comes_late():
    with Cluster(2, wants=["weft-dns"]) as cluster:
        node = cluster.nodes[1]
        skip_without_shaping(node)
        cluster.power_off(node)
        cluster.power_on(node)
        node.ip("addr flush dev eth0")
        node.agent.restart(ready=False)
        node.agent.wait_first_pass()
        node.ip(f"addr add {node.address}/24 dev eth0")
        cluster.wait_connected()
        node.agent.status()  # It answers when its pass has ended.
        assert "clsact" in node.run("tc", "qdisc", "show", "dev", "eth0")
