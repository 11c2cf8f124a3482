# SPDX-License-Identifier: Apache-2.0
"""The data plane outlives an agent's restart and stop, a node's reboot, a lost disk, a DEL while
the agent is away, and deletions by another program."""

import ipaddress

import pytest

from wefttest import Cluster, NotYet, traffic, wait_until
from wefttest.inventory import data_plane, wait_pods_agree
from wefttest.ledger import wait_leader

pytestmark = pytest.mark.cores(0.5)

REPAIR_S = 90


@pytest.fixture(scope="module")
def cluster():
    with Cluster(3) as made:
        made.attach_pods(2)
        assert_all_pods_work(made)
        yield made


def pods_of(cluster):
    return [pod for node in cluster.nodes for pod in node.pods.values()]


def assert_all_pods_work(cluster):
    cluster.wait_connected(REPAIR_S)
    traffic.assert_all_answer(traffic.matrix(cluster, pods_of(cluster)))


def own_blocks(node):
    return {block["prefix"] for block in node.weftctl_json("ipam")["blocks"] if block["own"]}


def test_restarted_agent_serves_at_once_although_it_is_cut_off(cluster):
    n3, pods = cluster.nodes[2], pods_of(cluster)
    before, blocks = data_plane(cluster, pods), own_blocks(n3)
    cluster.cut([n3])
    n3.agent.stop()
    n3.agent.start()
    pod = n3.add_pod("alone")
    assert pod.address not in [other.address for other in pods]
    assert own_blocks(n3) == blocks
    pod.remove()
    cluster.heal()
    n3.agent.wait_ready()
    assert data_plane(cluster, pods) == before


def test_del_while_the_agent_is_away(cluster):
    """It either succeeds or says "try again" (11). The namespace goes in any case, as runtimes do
    it, and the DEL that is tried again frees what is left."""
    n2 = cluster.nodes[1]
    pod = n2.add_pod("leaver")
    n2.agent.stop()
    code, error = pod.cni("DEL")
    assert code == 0 or error["code"] == 11
    pod.remove_netns()
    n2.agent.restart()
    assert pod.cni("DEL") == (0, None)
    assert pod.cni("DEL") == (0, None), "the DEL of an unknown pod"
    wait_pods_agree(n2)
    successor = n2.add_pod("successor")
    assert successor.address != pod.address, "an address was given again without a rest"
    successor.remove()


@pytest.mark.parametrize("damage", [
    "route del {pod.address}",
    "neigh flush dev {pod.host_end} nud permanent",
    "neigh flush dev weft-vx nud permanent",
    "route flush proto 87",
    "addr del {node_address}/32 dev weft-vx"])
def test_deleted_objects_are_restored(cluster, damage):
    n1, pods = cluster.nodes[0], pods_of(cluster)
    before, repaired = data_plane(cluster, pods), n1.agent.count("kernel", "repaired")
    n1.ip(damage.format(pod=pods[0], node_address=n1.overlay_address()))

    def is_restored():
        changed = [part for part, now in data_plane(cluster, pods).items() if now != before[part]]
        return not changed or NotYet(f"not as before: {changed}")
    wait_until(is_restored, REPAIR_S, "the repair")
    n1.agent.wait_status(lambda status: status["kernel"]["repaired"] > repaired, "a counted repair")


def fdb_entries(node):
    return [entry for entry in node.json("bridge", "-j", "fdb", "show", "dev", "weft-vx")
            if "dst" in entry]


def test_deleted_fdb_is_restored(cluster):
    n1, far = cluster.nodes[0], pods_of(cluster)[-1]
    for entry in fdb_entries(n1):
        n1.run("bridge", "fdb", "del", entry["mac"], "dev", "weft-vx", "dst", entry["dst"])
    wait_until(lambda: traffic.ping(n1, far.address, 1) is None, REPAIR_S, "the repair")


@pytest.mark.parametrize("verb", ["flush", "delete"])
def test_table_is_restored(cluster, verb):
    n1 = cluster.nodes[0]
    size = len(n1.weft_table())
    n1.nft(f"{verb} table inet weft")
    wait_until(lambda: len(n1.weft_table()) == size, REPAIR_S, "the repair")


def test_deleted_tunnel_is_restored_and_all_pods_work(cluster):
    cluster.nodes[2].ip("link del weft-vx")
    assert_all_pods_work(cluster)


def reboot_n2(cluster, while_off):
    """Pods, links and /run are gone, and the pods of other nodes do not notice."""
    n1, n2, n3 = cluster.nodes
    with traffic.Stream(n1.pods["n1-a"], n3.pods["n3-b"]) as stream:
        cluster.power_off(n2)
        while_off()
        stream.wait_more(300)
        cluster.power_on(n2)
        n2.agent.restart()
        for name in ("again-a", "again-b"):
            n2.add_pod(name)
        cluster.wait_connected()
        stream.assert_no_loss()
    assert_all_pods_work(cluster)
    wait_pods_agree(n2)


def test_reboot_keeps_blocks(cluster):
    n2 = cluster.nodes[1]
    blocks = own_blocks(n2)
    reboot_n2(cluster, while_off=lambda: None)
    assert own_blocks(n2) == blocks


def tunnel_routes(node):
    return {route["dst"]: route["gateway"]
            for route in node.json("ip", "-j", "route", "show", "proto", "87", "dev", "weft-vx")
            if "gateway" in route}


def traces_of(node, peer):
    """Whether the FDB and the set of members have the peer's address."""
    return (peer.address in [entry["dst"] for entry in fdb_entries(node)],
            peer.address in node.run("nft", "list", "set", "inet", "weft", "members"))


@pytest.mark.story
class TestLostDisk:
    def test_new_identity_gets_the_name_but_not_the_blocks(self, cluster):
        n2 = cluster.nodes[1]
        blocks = own_blocks(n2)
        reboot_n2(cluster, while_off=lambda: (n2.forget_disk(), n2.change_machine_id()))
        assert own_blocks(n2) & blocks == set()

    def test_routes_of_the_dead_identity_stay_while_those_of_a_leaver_go(self, cluster):
        """An agent that starts now has never heard of the dead one."""
        n1, _, n3 = cluster.nodes
        n1.agent.stop()
        n1.agent.start()
        cluster.wait_connected()
        leaving = [ipaddress.ip_network(prefix) for prefix in own_blocks(n3)]
        staying = {prefix: gateway for prefix, gateway in tunnel_routes(n1).items()
                   if not any(map(ipaddress.ip_network(prefix).overlaps, leaving))}
        assert len(set(staying.values())) == 2, "one gateway for each identity of n2"
        assert traces_of(n1, n3) == (True, True)
        for pod in list(n3.pods.values()):
            pod.remove()
        # The leader waits for the dead node just as long as `leave` waits for the leader.
        wait_leader([n1], state="alive")
        n3.weftctl("leave", "--yes")
        wait_until(lambda: tunnel_routes(n1) == staying and traces_of(n1, n3) == (False, False), 30,
                   "n3 to be gone from the kernel of n1")
