# SPDX-License-Identifier: Apache-2.0
"""A kernel without the flowtable's modules, or too old to use them safely, is no fault: the status
names it, pods work, and the agent does not ask for the module again and again."""

import os

import pytest

from wefttest import Cluster, traffic, wait_until
from wefttest.vm import fast, guest, modules

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.guest(without=["nf_flow_table"])]

ASKED = "/dev/shm/asked"


@pytest.fixture(scope="module")
def node():
    with Cluster(1) as cluster:
        yield cluster.nodes[0]


def assert_no_flowtable(node, state, reason):
    status = node.agent.restart()
    assert status["kernel"]["fast_path"] == state
    assert (status["kernel"]["failed"], status["warnings"]) == (0, [])
    assert reason in " ".join(node.weftctl("status", "-v").split())
    assert fast.listed(node) is None


@pytest.mark.parametrize("module", ["nf_flow_table", "nft_flow_offload"])
def test_pods_work_without_the_module(node, module):
    modules.withhold(module)
    assert_no_flowtable(node, "no_flowtable", "nft_flow_offload")
    with open(guest.WITHHELD, "w", encoding="ascii") as f:
        f.write(f"install {module} touch {ASKED} && false\n")
    one, other = (node.pod(f"{module}-{name}").attach() for name in "ab")
    node.nft("delete table inet weft")
    wait_until(node.weft_table, 30, "a new table")
    traffic.assert_all_answer([(one, other.address, other.name)])
    assert not os.path.exists(ASKED), "the agent has asked for the module again"


def test_restart_finds_the_modules(node):
    modules.withhold()
    assert node.agent.restart()["kernel"]["fast_path"] == "flowtable"


def test_old_kernel_gets_no_flowtable(node):
    node.agent.prefix = ("setarch", "--uname-2.6")
    assert_no_flowtable(node, "old_kernel", "Linux 5.14")
