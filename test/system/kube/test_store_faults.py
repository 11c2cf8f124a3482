# SPDX-License-Identifier: Apache-2.0
"""The store of a real cluster fails while a stream runs: the ledger is deleted or damaged by hand,
etcd is put back to an old backup, and the API server is away. No time is shortened."""

import contextlib

import pytest

from wefttest import traffic, wait_until
from wefttest.kube import nodes, weft
from wefttest.kube.kubernetes import WAIT_S

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.cores(0.5),
              pytest.mark.time_limit(1200)]

AWAY_S, RATE_HZ = 600, 100


@pytest.fixture(scope="module")
def kube():
    with weft.installed(2, "nftables") as made:
        yield made


@pytest.fixture(scope="module")
def some_pods(kube):
    """One on each node."""
    return nodes.start_pod_on_each(kube)


@pytest.fixture(scope="module", autouse=True)
def stream(some_pods):
    with traffic.Stream(*some_pods, rate=RATE_HZ) as running:
        yield running


@contextlib.contextmanager
def control_plane_off(kube):
    for daemon in reversed(kube.control.daemons.values()):
        daemon.kill()
    kube.control.daemons.clear()
    yield
    kube.start_control_plane()


@contextlib.contextmanager
def ledger_comes_back(kube):
    def owners():
        return {node.name: nodes.blocks_of(node.name, kube.nodes[0]) for node in kube.nodes}
    old_head, old_owners = weft.head(kube), owners()
    yield
    head = nodes.wait_all_follow_store(
        kube, lambda head: int(head["version"]) > int(old_head["version"]), "the ledger is back",
        2 * WAIT_S)
    assert head["cluster"] == old_head["cluster"]
    assert owners() == old_owners


@pytest.mark.parametrize("more", [[], ["lease/weft-leader"]], ids=["alone", "with_lease"])
def test_deleted_ledger_comes_back(kube, more):
    with ledger_comes_back(kube):
        kube.kubectl("-n", "weft", "delete", *more, "configmap/weft-ledger")


def test_damaged_ledger_is_named_and_comes_back_after_a_delete(kube):
    with ledger_comes_back(kube):
        leader = weft.leader(kube)
        kube.kubectl("-n", "weft", "patch", "configmap/weft-ledger", "-p",
                     '{"binaryData": {"ledger": "YQ=="}}')
        leader.agent.wait_warning("store", "weft-ledger", "delete", seconds=120)
        kube.kubectl("-n", "weft", "delete", "configmap/weft-ledger")


def test_old_backup_of_etcd_loses_no_block(kube, some_pods):
    """The backup knows neither n3 nor its blocks, and resourceVersions go back. A kubelet
    registers only when it starts, and Kubernetes advises to restart them all. Until n3 has a new
    pod of Weft its token is refused, so it cannot read the next term and does not follow it."""
    with control_plane_off(kube):
        kube.control.run("cp", "-a", "/mnt/etcd", "/mnt/backup")
    late = nodes.join(kube, "n3").node
    lost_version = int(weft.head(kube)["version"])
    with ledger_comes_back(kube):
        with control_plane_off(kube):
            late.daemons["kubelet"].kill()
            kube.control.run("sh", "-c", "rm -r /mnt/etcd && mv /mnt/backup /mnt/etcd")
        assert "n3" not in kube.kubectl("get", "nodes")
        wait_until(lambda: (head := weft.head(kube)) and int(head["version"]) > lost_version,
                   WAIT_S, "the ledger is stored again", poll_s=1)
        for node in kube.nodes:
            node.daemons["kubelet"].restart()
    some_pods.append(nodes.start_pod(kube, late))
    nodes.assert_connected(kube, *some_pods)


def test_nodes_give_addresses_after_ten_minutes_without_the_api_server(kube, some_pods, stream):
    with control_plane_off(kube):
        stream.wait_more(AWAY_S * RATE_HZ)
        for node in kube.nodes:
            assert node.agent.warnings("k8s-api")
            nodes.assert_attach_works(node, some_pods[0])


def test_node_joins_afterwards(kube, some_pods):
    nodes.assert_connected(kube, nodes.join(kube, "n4"), *some_pods)


def test_no_packet_was_lost(stream):
    stream.assert_no_loss()
