# SPDX-License-Identifier: Apache-2.0
"""The store of a real cluster fails under a stream: the ledger is deleted or damaged by hand, etcd
is put back to an old backup, and the API server is away for ten minutes. No time is shortened."""

import contextlib

import pytest

from wefttest import step, traffic
from wefttest.kube import faults, fleet, kubetest, weft

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(1800)]

AWAY_S = 600


@contextlib.contextmanager
def control_plane_off(cluster):
    for daemon in reversed(cluster.control.daemons.values()):
        daemon.kill()
    cluster.control.daemons.clear()
    yield
    cluster.start_control_plane()


@contextlib.contextmanager
def ledger_comes_back(cluster, what):
    def owners():
        return {node.name: fleet.blocks_of(node.name, cluster.nodes[0]) for node in cluster.nodes}
    before, owned = weft.head(cluster), owners()
    yield
    after = fleet.timed(lambda: fleet.all_show_the_store(cluster, before["version"]), 300,
                        f"{what}: the ledger is back")
    assert (after["cluster"], owners()) == (before["cluster"], owned), "cluster and blocks"


def changed_by_hand(cluster):
    def kubectl(*argv):
        cluster.kubectl("-n", weft.NAMESPACE, *argv, "configmap/weft-ledger")
    with ledger_comes_back(cluster, "deleted"):
        kubectl("delete")
    with ledger_comes_back(cluster, "deleted with its Lease"):
        kubectl("delete", "lease/weft-leader")
    with ledger_comes_back(cluster, "damaged, and deleted as advised"):
        leader = weft.leader(cluster)
        kubectl("patch", "-p", '{"binaryData": {"ledger": "YQ=="}}')
        fleet.timed(lambda: "delete it" in str(weft.ask(leader, "status")["warnings"]), 30,
                    "the leader warns of the damage")
        kubectl("delete")


def etcd_put_back(cluster):
    """The backup knows neither n3 nor its blocks, and resourceVersions go back. A kubelet
    registers only when it starts, and Kubernetes advises to restart them all. Until n3 has a new
    pod of Weft its token is refused, so it cannot read the next term and does not follow it."""
    with control_plane_off(cluster):
        cluster.control.run("cp", "-a", "/mnt/etcd", "/mnt/backup")
    late = fleet.join(cluster, "n3", 3).machine
    lost = int(weft.head(cluster)["version"])
    with ledger_comes_back(cluster, "etcd put back"):
        with control_plane_off(cluster):
            late.daemons["kubelet"].kill()
            cluster.control.run("sh", "-c", "rm -r /mnt/etcd && mv /mnt/backup /mnt/etcd")
        assert "n3" not in cluster.kubectl("get", "nodes"), "the backup knows n3"
        fleet.timed(lambda: (head := weft.head(cluster)) and int(head["version"]) > lost, 180,
                    "the ledger is stored again")
        for node in cluster.nodes:
            node.daemons["kubelet"].kill()
            node.daemons["kubelet"].start()
    return fleet.start_pod(cluster, late)


def api_server_away(cluster, stream, target):
    with control_plane_off(cluster):
        stream.wait_more(AWAY_S * fleet.RATE_HZ)
        for node in cluster.nodes:
            status = weft.ask(node, "status")
            assert "API server" in str(status["warnings"]), f"{node.name} does not warn"
            faults.attach_by_hand(node, target)
    step(f"each node gave an address after {AWAY_S} s without an API server")


def run_steps():
    with fleet.installed(2) as cluster:
        pods = [fleet.start_pod(cluster, node) for node in cluster.nodes]
        with traffic.Stream(*pods, rate=fleet.RATE_HZ) as stream:
            changed_by_hand(cluster)
            pods.append(etcd_put_back(cluster))
            fleet.check_network(cluster, *pods)
            api_server_away(cluster, stream, pods[0])
            fleet.check_network(cluster, fleet.join(cluster, "n4", 4), *pods)
            faults.must_lose_nothing(stream, "the store failed")


def test_etcd():
    kubetest.main(run_steps)
