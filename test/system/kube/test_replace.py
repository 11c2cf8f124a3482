# SPDX-License-Identifier: Apache-2.0
"""Both nodes of a real cluster are replaced one after the other, the creator first, under a stream
and with pods coming and going. Then their blocks come back by themselves. No time of Weft's is
shortened: 5 min of silence, one row in 10 min, 10 min of cooling (protocol.md 3.5)."""

import contextlib
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from wefttest import NotYet, step, traffic
from wefttest.kube import faults, fleet, kubetest, weft

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(2700)]


@contextlib.contextmanager
def pods_come_and_go(cluster, node):
    over = threading.Event()

    def churn():
        count = 0
        while not over.is_set():
            cluster.kubectl("delete", "pod", fleet.start_pod(cluster, node).name)
            count += 1
        return count
    with ThreadPoolExecutor(1) as pool:
        churning = pool.submit(churn)
        try:
            yield
        finally:
            over.set()
        step(f"{churning.result()} pods came and went on {node.name}")


def replace(cluster, old, stays, number):
    """The new node comes first, as in a managed cluster. Returns its pod."""
    with pods_come_and_go(cluster, stays.machine):
        new = fleet.join(cluster, f"n{number}", number)
        with traffic.Stream(stays, new, rate=fleet.RATE_HZ) as stream:
            fleet.remove_node(cluster, old)
            fleet.timed(lambda: (head := fleet.all_show_the_store(cluster))
                        and head["node"] != old.name, 60, "all follow a living leader")
            late = fleet.start_pod(cluster, new.machine)
            faults.must_lose_nothing(stream, f"{old.name} was replaced")
    fleet.check_network(cluster, stays, new, late)
    return new


def free_blocks(node):
    return weft.ask(node, "ipam")["blocks_free"]


def run_steps():
    with fleet.installed(2) as cluster:
        creator = weft.leader(cluster)
        second, = (node for node in cluster.nodes if node is not creator)
        pod = fleet.start_pod(cluster, second)
        before = free_blocks(creator)
        third = replace(cluster, creator, pod, 3)
        fourth = replace(cluster, second, third, 4)
        refused = cluster.get("events", "--field-selector=reason=FailedCreatePodSandBox")["items"]
        assert [event["message"] for event in refused] == [], "pods that got no address"
        node = third.machine
        with traffic.Stream(third, fourth, rate=20) as stream:
            fleet.timed(lambda: not all(fleet.blocks_of(n.name, node) for n in (creator, second)),
                        420, "a deleted Node has lost its blocks")
            fleet.timed(lambda: free_blocks(node) == before or NotYet(f"{free_blocks(node)} free"),
                        1500, "the range is as free as before")
            faults.must_lose_nothing(stream, "the blocks came back")


def test_replace():
    kubetest.main(run_steps)
