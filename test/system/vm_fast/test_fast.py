# SPDX-License-Identifier: Apache-2.0
"""The fast path on Debian's kernel. Established connections of pods bypass the rules: to a pod of
the same node, of another, and behind a Service. They lose no packet when the flowtable, an agent
or its version changes, and conntrack calls none invalid. The list of devices is repaired."""

import os
import shutil
import time

import pytest

from wefttest import Cluster, NotYet, wait_until
from wefttest.agent import CONFINE
from wefttest.previous import OLD
from wefttest.vm import fast
from wefttest.vm.fast import SERVICE, Echoes

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(900),
              pytest.mark.kernel("flowtable")]

SILENT_S = 40  # a flow leaves the flowtable after 30


@pytest.fixture(scope="module")
def cluster():
    with Cluster(2) as made:
        yield made


@pytest.fixture(scope="module")
def pods(cluster):
    n1, n2 = cluster.nodes
    return n1.pod("client").attach(), n1.pod("near").attach(), n2.pod("far").attach()


@pytest.fixture(scope="module")
def client(cluster, pods):
    """It has a TCP and a UDP connection to each of the other pods, and to a Service."""
    cluster.wait_connected()
    made, near, far = map(Echoes, pods)
    for node in cluster.nodes:
        node.nft(fast.PROXY)
    fast.serve(made.pod.node, far.pod)
    made.open("near", near.pod.address)
    made.open("far", far.pod.address)
    made.open("service", SERVICE)
    yield made
    for echoes in (made, near, far):
        echoes.stop()


def repairs(node):
    return node.agent.status()["kernel"]["repaired"]


def wait_repair(node, before):
    node.agent.wait_status(lambda status: status["kernel"]["repaired"] > before, "a repair")


def assert_fast_and_unharmed(client, cluster):
    client.wait_fast(cluster.nodes)
    client.assert_none_lost(cluster.nodes)


def test_flowtable_lists_the_tunnel_and_each_pod(pods):
    node = pods[0].node
    fast.wait_listed(node)
    assert node.agent.status()["kernel"]["fast_path"] == "flowtable"
    late = node.pod("late").attach()
    fast.wait_listed(node)
    late.detach()
    late.attach()  # a new host veth of the same name
    fast.wait_listed(node)
    assert repairs(node) == 0


@pytest.mark.parametrize("change", [
    "delete flowtable inet weft fastpath { devices = { VETH }; }",
    "add flowtable inet weft fastpath { hook ingress priority 0; counter; devices = { eth1 }; }",
], ids=["deleted", "added"])
def test_changed_list_of_devices_is_repaired(cluster, change):
    node = cluster.nodes[0]
    before = repairs(node)
    node.nft(change.replace("VETH", node.pods["late"].host_end))
    wait_repair(node, before)
    fast.wait_listed(node)
    assert repairs(node) == before + 1


def test_new_tunnel_and_new_table_are_listed(cluster):
    node = cluster.nodes[0]
    node.pods["late"].remove()
    node.ip("link del weft-vx")
    wait_until(node.overlay_address, 30, "a new tunnel")
    fast.wait_listed(node)
    node.nft("delete table inet weft")
    fast.wait_listed(node)


def test_established_connections_bypass_the_rules(cluster, client):
    client.wait_fast(cluster.nodes)
    assert [fast.offloaded(node) for node in cluster.nodes] == [6, 4]


def test_connections_survive_a_deleted_flowtable(cluster, client):
    node = cluster.nodes[0]
    before = repairs(node)
    node.nft("flush chain inet weft forward\ndelete flowtable inet weft fastpath")
    wait_repair(node, before)
    assert_fast_and_unharmed(client, cluster)


def test_connections_survive_kill_and_restart(cluster, client):
    n1, n2 = cluster.nodes
    n1.agent.restart(kill=True)
    n2.agent.restart()
    assert_fast_and_unharmed(client, cluster)


def test_connections_survive_switching_off_and_on(cluster, client):
    node = cluster.nodes[1]
    status = node.agent.restart(*node.agent.options_with("--fast-path=off"))
    assert status["kernel"]["fast_path"] == "off"
    assert fast.listed(node) is None
    before = fast.count(node, "slow")
    client.wait_more()
    assert fast.count(node, "slow") >= before + 10
    node.agent.restart(*node.agent.options_with("--fast-path=auto"))
    assert_fast_and_unharmed(client, cluster)


def test_connections_survive_a_downgrade_and_an_upgrade(cluster, client, previous_weftd):
    agent = cluster.nodes[1].agent
    shutil.copy(previous_weftd, os.path.join(cluster.tools, OLD))
    agent.program = OLD
    agent.restart()
    client.wait_more()
    agent.program = "weftd"
    agent.restart()
    assert_fast_and_unharmed(client, cluster)


def test_connections_survive_silence(cluster, client):
    client.order("pause")
    until = time.monotonic() + SILENT_S
    wait_until(lambda: time.monotonic() > until and not any(map(fast.offloaded, cluster.nodes))
               or NotYet("still offloaded"), 3 * SILENT_S, "silent flows leaving", poll_s=1)
    client.order("resume")
    assert_fast_and_unharmed(client, cluster)


def test_closing_packets_are_valid(cluster, client):
    client.close_all()
    assert [fast.count(node, "invalid") for node in cluster.nodes] == [0, 0]


def test_reset_removes_the_flowtable(cluster):
    node = cluster.nodes[1]
    node.agent.stop()
    node.run(*CONFINE, "weftd", "--reset=force")
    assert (fast.listed(node), node.weft_table(), node.weft_links()) == (None, [], [])
