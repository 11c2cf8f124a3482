# SPDX-License-Identifier: Apache-2.0
"""More pods than the kernel takes devices in one message."""

import json
import shutil

import pytest

from wefttest import Cluster, NotYet, build_directory, wait_until
from wefttest.layout import TOOLS
from wefttest.pod import CONFIG
from wefttest.vm import fast

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(900),
              pytest.mark.kernel("flowtable")]

PODS = 300


@pytest.fixture(scope="module")
def node():
    with Cluster(1) as cluster:
        made, = cluster.nodes
        shutil.copy(f"{build_directory()}/test/bench/spawn", cluster.tools)
        pods = made.many_pods("p", PODS)
        made.run("tee", "/run/weft.conf", stdin=json.dumps(CONFIG))
        made.run("spawn", f"{TOOLS}/weft", "/run/weft.conf", 1, timeout_s=600,
                 env={"CNI_COMMAND": "ADD", "CNI_IFNAME": "eth0", "CNI_PATH": TOOLS},
                 stdin="".join(f"{pod.name} {pod.path}\n" for pod in pods))
        yield made


def wait_all_listed(node):
    def complete():
        count = len(fast.listed(node) or ())
        return count == PODS + 1 or NotYet(f"{count} devices")
    wait_until(complete, 60, "all pods and the tunnel in the flowtable")


def test_all_pods_are_listed(node):
    wait_all_listed(node)
    assert node.agent.status()["kernel"]["repaired"] == 0


def test_restart_leaves_the_flowtable_alone(node):
    assert node.agent.restart()["kernel"]["repaired"] == 0
    node.agent.wait_adopted_unchanged()


def test_new_table_lists_all_pods(node):
    node.nft("delete table inet weft")
    wait_all_listed(node)
    assert node.agent.status()["kernel"]["repaired"] == 1
