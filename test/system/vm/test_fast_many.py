# SPDX-License-Identifier: Apache-2.0
"""More pods than the kernel takes devices in one message: all are on the fast path, also in a new
table, and a restart leaves the flowtable alone.

test_fast_many.py [PODS]"""

import json
import shutil
import sys

import pytest

from wefttest import Cluster, NotYet, build_directory, step, wait_until
from wefttest.layout import TOOLS
from wefttest.pod import CONFIG
from wefttest.vm import fast

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(1500),
              pytest.mark.kernel("flowtable")]

DEVICES_MAX = 1500  # agent/io/ruleset/ruleset.h


def add_pods(node, number):
    node.ip("\n".join(f"netns add p{i}" for i in range(number)))
    node.run("tee", "/run/weft.conf", stdin=json.dumps(CONFIG))
    node.run("spawn", f"{TOOLS}/weft", "/run/weft.conf", 1, timeout_s=600,
             env={"CNI_COMMAND": "ADD", "CNI_IFNAME": "eth0", "CNI_PATH": TOOLS},
             stdin="".join(f"c{i} /run/netns/p{i}\n" for i in range(number)))
    step(f"{number} pods")


def test_fast_many():
    number = int(sys.argv[1]) if sys.argv[1:] else 300
    with Cluster(1) as cluster:
        node, = cluster.nodes
        shutil.copy(f"{build_directory()}/test/bench/spawn", cluster.tools)

        def full():
            count = len(fast.listed(node) or ())
            return count == min(number + 1, DEVICES_MAX) or NotYet(f"{count} devices")
        add_pods(node, number)
        wait_until(full, 30, "all new pods in the flowtable")
        fast.restart(node)
        assert "-> 0 added" in node.agent.log_text(True), "a restart changes the kernel"
        assert "another program" not in node.agent.log_text(), "the agent blames another program"
        node.nft("delete table inet weft")
        wait_until(full, 30, "all pods in the flowtable of a new table")
        assert node.agent.count("kernel", "repaired") == 1, "repairs"
