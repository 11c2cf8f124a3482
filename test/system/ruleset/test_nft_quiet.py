# SPDX-License-Identifier: Apache-2.0
"""The agent does not listen while it commits a large change of the table. Still it repairs what
another program changes at any moment of that pass."""

import pytest

from wefttest import Cluster
from wefttest.kernel_node import KernelNode

pytestmark = pytest.mark.cores(0.25)

MANY = "peers 600"
NETLINK_NETFILTER = "12"
MOMENTS = 16  # requests of a pass, until well after the table's


def listens(node):
    rows = map(str.split, node.run("cat", "/proc/net/netlink").splitlines())
    return any(int(row[3], 16) for row in rows if row[1] == NETLINK_NETFILTER)


def forget_peers(kernel):
    kernel.want()
    kernel.good_pass()
    kernel.drain()


def test_change_at_any_moment_of_a_pass_is_repaired():
    with Cluster(1, start=False) as cluster:
        node = cluster.nodes[0]
        kernel, listened = KernelNode(node, cluster.logs), set()
        for moment in range(1, MOMENTS + 1):
            forget_peers(kernel)
            with kernel.driver.stopped_after(moment, f"{MANY}\nchange\ndue"):
                listened.add(listens(node))
                node.nft("flush chain inet weft input")
            kernel.driver.answer()
            kernel.drain()
            kernel.driver.ask("due")
            assert "drop" in node.run("nft", "list", "chain", "inet", "weft", "input"), (
                f"a chain that was flushed after request {moment} stays empty")
            assert listens(node), "it has stopped listening"
        assert listened == {True, False}, "whether it listened during the passes"
        kernel.driver.end()
