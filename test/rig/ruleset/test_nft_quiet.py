#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=nft-quiet time=120 needs=root
"""The agent does not listen while it commits a large change of the table. Still it repairs what
another program changes at any moment of that pass."""

import rigroot  # noqa: F401 - test/rig's modules
import check
from check import must, must_equal
from kernel_node import KernelNode
from rig import Rig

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


def test():
    with Rig(1) as rig:
        node = rig.nodes[0]
        kernel, listened = KernelNode(node, rig.logs), set()
        for moment in range(1, MOMENTS + 1):
            forget_peers(kernel)
            with kernel.driver.stopped_after(moment, f"{MANY}\nchange\ndue"):
                listened.add(listens(node))
                node.nft("flush chain inet weft input")
            kernel.driver.answer()
            kernel.drain()
            kernel.driver.ask("due")
            must("drop" in node.run("nft", "list", "chain", "inet", "weft", "input"),
                 f"a chain that was flushed after request {moment} stays empty")
            must(listens(node), "it listens no more")
        must_equal(listened, {True, False}, "whether it listened during the passes")
        kernel.driver.end()


if __name__ == "__main__":
    check.main(test)
