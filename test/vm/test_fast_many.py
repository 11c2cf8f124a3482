#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=fast-many time=1500 needs=root tier=long
"""More pods than the kernel takes devices in one message: all are on the fast path, also in a new
table, and a restart leaves the flowtable alone.

test_fast_many.py [PODS]"""

import json
import shutil
import sys

import rigpath  # noqa: F401 - test/rig's modules
import check
import fast
import guest
from check import Cluster, must, must_equal, step
from node import CONFIG, TOOLS
from space import NotYet, wait_until

DEVICES_MAX = 1500  # agent/io/ruleset/ruleset.h


def add_pods(node, number):
    node.ip("\n".join(f"netns add p{i}" for i in range(number)))
    node.run("tee", "/run/weft.conf", stdin=json.dumps(CONFIG))
    node.run("spawn", f"{TOOLS}/weft", "/run/weft.conf", 1, timeout_s=600,
             env={"CNI_COMMAND": "ADD", "CNI_IFNAME": "eth0", "CNI_PATH": TOOLS},
             stdin="".join(f"c{i} /run/netns/p{i}\n" for i in range(number)))
    step(f"{number} pods")


def test():
    guest.need("flowtable")
    number = int(sys.argv[1]) if sys.argv[1:] else 300
    with Cluster(1) as cluster:
        node, = cluster.nodes
        shutil.copy(f"{check.build_directory()}/test/bench/spawn", cluster.tools)

        def full():
            count = len(fast.listed(node) or ())
            return count == min(number + 1, DEVICES_MAX) or NotYet(f"{count} devices")
        add_pods(node, number)
        wait_until(full, 30, "all new pods in the flowtable")
        fast.restart(node)
        must("-> 0 added" in node.agent.log_text(True), "a restart changes the kernel")
        must("another program" not in node.agent.log_text(), "the agent blames another program")
        node.nft("delete table inet weft")
        wait_until(full, 30, "all pods in the flowtable of a new table")
        must_equal(node.agent.count("kernel", "repaired"), 1, "repairs")


if __name__ == "__main__":
    check.main(test)
