# SPDX-License-Identifier: Apache-2.0
"""Both nodes of a real cluster are replaced, the creator first, under a stream and with pods coming
and going. Then their blocks come back by themselves. No time of Weft's is shortened: 5 min of
silence, one row in 10 min, 10 min of cooling (protocol.md 3.5)."""

import contextlib
import threading
import types
from concurrent.futures import ThreadPoolExecutor

import pytest

from wefttest import NotYet, step, traffic, wait_until
from wefttest.kube import nodes, weft

pytestmark = [pytest.mark.search("soak"), pytest.mark.story, pytest.mark.cores(0.5),
              pytest.mark.time_limit(900)]


@pytest.fixture(scope="module")
def kube():
    with weft.installed(2, "nftables") as made:
        yield made


@pytest.fixture(scope="module")
def story(kube):
    """`pods` gets a pod of each new node."""
    creator = weft.leader(kube)
    second, = set(kube.nodes) - {creator}
    pod = nodes.start_pod(kube, second)
    return types.SimpleNamespace(old_nodes=[creator, second], pods=[pod],
                                 free_blocks=free_blocks(creator))


def free_blocks(node):
    return node.agent.status("ipam")["blocks_free"]


@contextlib.contextmanager
def pods_come_and_go(kube, node):
    def churn():
        count = 0
        while not over.is_set():
            kube.kubectl("delete", "pod", nodes.start_pod(kube, node).name)
            count += 1
        return count
    over = threading.Event()
    with ThreadPoolExecutor(1) as pool:
        churning = pool.submit(churn)
        try:
            yield
        finally:
            over.set()
        step(f"{churning.result()} pods came and went on {node.name}")


@pytest.mark.parametrize("index, name", [(0, "n3"), (1, "n4")], ids=["creator", "second"])
def test_node_is_replaced(kube, story, index, name):
    """The new node comes first, as in a managed cluster."""
    old, stays = story.old_nodes[index], story.pods[-1]
    with pods_come_and_go(kube, stays.node):
        new = nodes.join(kube, name)
        with traffic.Stream(stays, new, rate=100) as stream:
            nodes.remove(kube, old)
            nodes.wait_all_follow_store(kube, lambda head: head["node"] != old.name,
                                        "all follow a living leader")
            late = nodes.start_pod(kube, new.node)
            stream.assert_no_loss()
    nodes.assert_connected(kube, stays, new, late)
    story.pods.append(new)


def test_no_pod_had_to_wait_for_an_address(kube):
    events = kube.get("events", "--field-selector=reason=FailedCreatePodSandBox")["items"]
    assert [event["message"] for event in events] == []


@pytest.mark.time_limit(2400)
def test_blocks_of_the_deleted_nodes_come_back(story):
    node = story.pods[-2].node
    with traffic.Stream(*story.pods[-2:], rate=20) as stream:
        wait_until(lambda: not all(nodes.blocks_of(old.name, node) for old in story.old_nodes),
                   480, "a deleted Node has lost its blocks", poll_s=5)
        wait_until(lambda: (free := free_blocks(node)) == story.free_blocks
                   or NotYet(f"{free} free"), 1800, "the range is as free as before", poll_s=5)
        stream.assert_no_loss()
