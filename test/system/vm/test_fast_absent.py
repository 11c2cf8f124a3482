# SPDX-License-Identifier: Apache-2.0
"""A kernel without the flowtable's modules, or too old to use them safely, is no fault: the status
names it, pods work, and the agent does not ask for the module again and again."""

import os

import pytest

from wefttest import Cluster, step, traffic, wait_until
from wefttest.vm import fast, guest

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(900),
              pytest.mark.guest(without=["nf_flow_table"])]

ASKED = "/dev/shm/asked"


def check_state(node, state, words):
    status = node.agent.wait_ready()
    assert ((status["kernel"]["fast_path"], status["kernel"]["failed"], status["warnings"]) ==
            (state, 0, [])), "fast path, failures and warnings"
    assert words in " ".join(node.run("weftctl", "status", "-v").split()), (
        f"status does not say '{words}'")
    assert fast.listed(node) is None, "the flowtable"


def check_without(cluster, module):
    node, = cluster.nodes
    check_state(node, "no_flowtable", "the kernel has no flowtable")
    with open(guest.WITHHELD, "w", encoding="ascii") as f:
        f.write(f"install {module} touch {ASKED} && false\n")
    pods = [node.pod(f"{module}-{name}").attach() for name in "ab"]
    node.nft("delete table inet weft")
    wait_until(node.weft_table, 30, "a new table")
    traffic.assert_all_answer([(pods[0], pods[1].address, pods[1].name)])
    assert not os.path.exists(ASKED), f"the agent has asked for {module} again"
    step(f"without {module} pods work, and the status says so")


def test_fast_absent():
    with Cluster(1) as cluster:
        node, = cluster.nodes
        check_without(cluster, "nf_flow_table")
        with open(guest.WITHHELD, "w", encoding="ascii") as f:
            f.write("install nft_flow_offload false\n")
        fast.restart(node)
        check_without(cluster, "nft_flow_offload")
        os.unlink(guest.WITHHELD)
        assert fast.restart(node)["kernel"]["fast_path"] == "flowtable", "with the modules"
        node.agent.prefix = ("setarch", "--uname-2.6")
        fast.restart(node)
        check_state(node, "old_kernel", "Linux 5.14")
        step("an old kernel gets no flowtable")
