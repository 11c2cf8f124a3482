# SPDX-License-Identifier: Apache-2.0
"""Machines that go back in time or exist twice (protocol.md 3.6, 3.11). After each event no
address exists twice in any namespace, and all pods are reached."""

from pathlib import Path

import pytest

from wefttest import Cluster, addresses
from wefttest.ledger import wait_leader
from wefttest.preload import preload

pytestmark = [pytest.mark.slow, pytest.mark.unsanitized, pytest.mark.story, pytest.mark.cores(0.15)]

DISK = ("/var/lib/weft/identity", "/var/lib/weft/node.log")
LEADER_LOG, PODS_LOG = "/var/lib/weft/leader.log", "/run/weft/pods.log"


@pytest.fixture(scope="module")
def cluster():
    with Cluster(3) as made:
        made.attach_pods(1)
        yield made


def save(node, *paths):
    return {path: Path(node.root(path)).read_bytes() for path in paths}


def restore(node, files):
    for path, content in files.items():
        Path(node.root(path)).write_bytes(content)


def clone(cluster, files):
    copy = cluster.add_node(len(cluster.nodes) + 1)
    copy.run("mkdir", "-m", "700", "/var/lib/weft")
    restore(copy, files)
    return copy


def assert_serves(cluster, node, pod_name):
    node.agent.wait_ready()
    node.add_pod(pod_name)
    addresses.assert_working(cluster.nodes)


def wait_fifth_block(node):
    node.agent.wait_status(lambda status: status["blocks_own"] == 5, "the fifth block")


def test_clock_jumps_during_a_cut(cluster):
    n3 = cluster.nodes[2]
    preload(n3, "wall_clock")
    n3.agent.restart()
    cluster.cut([n3])
    n3.run("truncate", "-s", 3600, "/tmp/ahead")
    n3.add_pod("after-jump")
    cluster.heal()
    addresses.assert_working(cluster.nodes)


def test_disk_and_run_go_back(cluster):
    n3 = cluster.nodes[2]
    files = save(n3, *DISK, PODS_LOG)
    n3.agent.restart(*n3.agent.options, "--blocks", 5, kill=True)
    wait_fifth_block(n3)
    n3.add_pod("after-snapshot")
    n3.agent.kill()
    restore(n3, files)
    cluster.start_agent(n3)
    wait_fifth_block(n3)
    assert_serves(cluster, n3, "restored")


def test_disk_of_a_forgotten_node_comes_back(cluster):
    n1, _, n3 = cluster.nodes
    files, before = save(n3, *DISK), n3.overlay_address()
    cluster.power_off(n3)
    n1.weftctl("forget", "n3", "--yes")
    cluster.power_on(n3)
    restore(n3, files)
    n1.invite(n3)
    n3.agent.start()
    assert_serves(cluster, n3, "old-disk")
    assert n3.overlay_address() != before


@pytest.mark.parametrize("log", [Path(DISK[1]), Path(LEADER_LOG), Path(PODS_LOG)],
                         ids=lambda log: log.name)
def test_last_record_is_damaged(cluster, log):
    n1 = cluster.nodes[0]
    version = n1.agent.status()["ledger_version"]
    n1.agent.kill()
    path = Path(n1.root(str(log)))
    content = path.read_bytes()
    path.write_bytes(content[:-1] + bytes([content[-1] ^ 1]))
    n1.agent.start()
    wait_leader([n1], state="alive", is_leader=True)
    assert n1.agent.status()["ledger_version"] >= version
    assert log.name in str(n1.agent.messages("warn", "err"))
    assert_serves(cluster, n1, f"damaged-{log.stem}")


def test_all_are_power_cycled(cluster):
    before = [node.overlay_address() for node in cluster.nodes]
    for node in cluster.nodes:
        cluster.power_off(node)
    for node in reversed(cluster.nodes):
        cluster.power_on(node)
        node.start_agent([])  # no --peer: the caches must do
    for node in cluster.nodes:
        node.agent.wait_ready()
        node.add_pod("after-power-cut")
    assert [node.overlay_address() for node in cluster.nodes] == before
    addresses.assert_working(cluster.nodes)


@pytest.mark.parametrize("is_leader", [False, True], ids=["member", "leader"])
def test_clone_of_a_running_node_serves_no_pod(cluster, screen, is_leader):
    n1, _, n3, *_ = cluster.nodes
    original = n1 if is_leader else n3
    copy = clone(cluster, save(n1, *DISK, LEADER_LOG) if is_leader else save(n3, *DISK))
    copy.start_agent_as(original, *([] if is_leader else ["--peer", n1.address]))
    copy.agent.wait_fault("duplicate-identity")
    pod = copy.pod("refused")
    screen(pod.cni_refusal("ADD", 11))
    pod.remove()
    assert_serves(cluster, original, "original")


def test_clone_that_starts_during_an_upgrade_gives_way(cluster):
    n1, n2, *_ = cluster.nodes
    copy = clone(cluster, save(n2, *DISK))
    n2.agent.stop()
    copy.start_agent_as(n2, "--peer", n1.address)
    copy.agent.wait_ready()
    pod = copy.add_pod("younger")
    n2.agent.start()
    copy.agent.wait_fault("duplicate-identity")
    assert pod.check()[0], "the copy's pod is not isolated"
    pod.remove()
    copies = [node.address for node in cluster.nodes[3:]]
    n1.agent.wait_status(lambda status: any(one in str(status["warnings"]) for one in copies),
                         "a warning that names a copy")
    assert_serves(cluster, n2, "original")
