# SPDX-License-Identifier: Apache-2.0
"""The data plane outlives an agent's restart and stop, a node's reboot, a lost disk, a DEL while
the agent is away, and deletions by another program."""

import ipaddress

import pytest

from wefttest import Cluster, NotYet, step, traffic, wait_until
from wefttest.inventory import data_plane, wait_pods_agree
from wefttest.place import fail_on_difference

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]


def own_blocks(node):
    return sorted(b["prefix"] for b in node.agent.status("ipam")["blocks"] if b["own"])


def check_continuity(cluster, pods):
    """Cut off from everybody, the agent serves on from its own blocks after a restart."""
    node = cluster.nodes[2]
    before, blocks = data_plane(cluster, pods), own_blocks(node)
    cluster.cut([node])
    node.agent.stop()
    cluster.start_agent(node)
    pod = node.pod("alone").attach()
    taken = [other.address for other in pods]
    assert pod.address not in taken, f"{pod.address} was given twice"
    assert own_blocks(node) == blocks, "blocks after a restart without anybody else"
    pod.remove()
    cluster.heal()
    node.agent.wait_ready()
    fail_on_difference(before, data_plane(cluster, pods), "after a restart in a partition")


def check_del_while_away(cluster):
    """DEL without an agent either succeeds or says "try again" (11). The namespace goes in any
    case, as runtimes do it, and the DEL that is tried again frees what is left."""
    node = cluster.nodes[1]
    pod = node.pod("leaver").attach()
    node.agent.stop()
    code, answer = pod.cni("DEL")
    assert code == 0 or answer["code"] == 11, f"DEL without an agent: {code}, {answer}"
    pod.remove_netns()
    cluster.start_agent(node)
    node.agent.wait_ready()
    for what in ("tried again", "of a pod that is unknown"):
        code, answer = pod.cni("DEL")
        assert code == 0, f"DEL {what} ended with {code}: {answer}"
    wait_pods_agree(node)
    other = node.pod("successor").attach()
    assert other.address != pod.address, "an address was given again without a rest"
    other.remove()


def check_reboot(cluster, pods):
    """Power is gone: pods, links and /run with it. The node gets its blocks back, and nobody
    else's pods notice."""
    node = cluster.nodes[1]
    others = [pod for pod in pods if pod.node is not node]
    blocks = own_blocks(node)
    old = [pod.address for pod in node.pods.values()]
    with traffic.Stream(others[0], others[-1]) as stream:
        cluster.power_off(node)
        stream.wait_more(300)
        cluster.power_on(node)
        cluster.start_agent(node)
        new = serves_again(cluster, node)
        assert stream.end()["lost"] == 0, "lost between other nodes during a reboot"
    assert own_blocks(node) == blocks, "blocks after a reboot"
    traffic.assert_all_answer(traffic.matrix(cluster, others + new))
    wait_pods_agree(node)
    step(f"pods had {old}, now {[pod.address for pod in new]}")
    return others + new


def serves_again(cluster, node):
    node.agent.wait_ready(60)
    new = [node.pod(f"again-{n}").attach() for n in "ab"]
    cluster.wait_connected()
    return new


def check_lost_disk(cluster, pods):
    """The new key gets the name and fresh blocks. The old key keeps its own."""
    node = cluster.nodes[1]
    others = [pod for pod in pods if pod.node is not node]
    blocks = own_blocks(node)
    with traffic.Stream(others[0], others[-1]) as stream:
        cluster.power_off(node)
        node.forget_disk()
        node.change_machine_id()
        cluster.power_on(node)
        cluster.start_agent(node)
        new = serves_again(cluster, node)
        assert stream.end()["lost"] == 0, "lost between other nodes meanwhile"
    taken = set(own_blocks(node)) & set(blocks)
    assert not taken, f"{taken} of the lost identity was given to another one"
    traffic.assert_all_answer(traffic.matrix(cluster, others + new))
    wait_pods_agree(node)


def check_repair(cluster, pods):
    """Another program deletes objects of ours: they are restored, and this is logged."""
    node = cluster.nodes[0]
    before = data_plane(cluster, pods)
    remote = next(pod for pod in pods if pod.node is not node)
    near = next(iter(node.pods.values()))

    def put_back():
        state = data_plane(cluster, pods)
        changed = [part for part in before if state[part] != before[part]]
        return NotYet(f"not as before: {changed}") if changed else True
    for damage in (f"route del {near.address}", f"neigh flush dev {near.host_end} nud permanent",
                   "neigh flush dev weft-vx nud permanent", "route flush proto 87",
                   f"addr del {node.overlay_address()}/32 dev weft-vx"):
        node.run("ip", *damage.split())
        wait_until(put_back, 90, f"repair after 'ip {damage}'")
        step(f"put back: {damage}")
    for entry in node.json("bridge", "-j", "fdb", "show", "dev", "weft-vx"):
        if "dst" in entry:
            node.run("bridge", "fdb", "del", entry["mac"], "dev", "weft-vx", "dst", entry["dst"])
    wait_until(lambda: not traffic.ping(node, remote.address, 1), 90, "repair of the FDB")
    rules = node.run("nft", "list", "table", "inet", "weft").count("\n")
    node.run("nft", "flush", "table", "inet", "weft")
    wait_until(lambda: node.run("nft", "list", "table", "inet", "weft").count("\n") == rules, 90,
               "rules of a table that was flushed")
    node.run("nft", "delete", "table", "inet", "weft")
    wait_until(lambda: len(node.weft_table()) > 1, 90, "table that was deleted")
    assert "restored" in node.agent.log_text(), "the log does not say that something was restored"
    traffic.assert_all_answer(traffic.matrix(cluster, pods))


def check_tunnel_lost(cluster, pods):
    node = cluster.nodes[2]
    node.run("ip", "link", "del", "weft-vx")
    cluster.wait_connected(90)
    traffic.assert_all_answer(traffic.matrix(cluster, pods))


def ways(node):
    """Prefix -> next hop of every route over the tunnel, and what else says where peers are."""
    routes = {route["dst"]: route["gateway"]
              for route in node.json("ip", "-j", "route", "show", "proto", "87", "dev", "weft-vx")
              if "gateway" in route}
    entries = {entry["dst"] for entry in node.json("bridge", "-j", "fdb", "show", "dev", "weft-vx")
               if "dst" in entry}
    return routes, entries, node.run("nft", "list", "set", "inet", "weft", "members")


def check_left_beside_dead(cluster):
    """One identity is dead for ever. To an agent that starts now it has not been heard of: its
    ways stay, and they keep nobody else's: who leaves is gone from the kernel."""
    first, last = cluster.nodes[0], cluster.nodes[2]
    first.agent.stop()
    cluster.start_agent(first)
    cluster.wait_connected()
    routes, entries, members = ways(first)
    blocks = [ipaddress.ip_network(prefix) for prefix in own_blocks(last)]
    stay = {dst: via for dst, via in routes.items()
            if not any(ipaddress.ip_network(dst).overlaps(block) for block in blocks)}
    assert len(set(stay.values())) == 2, f"besides {last.name} one lives and one is dead: {routes}"
    assert last.address in entries and last.address in members, f"{entries}, {members}"
    for pod in list(last.pods.values()):
        pod.remove()
    # The leader waits for the dead node just as long as `leave` waits for the leader.
    wait_until(lambda: first.agent.status("leader")["state"] == "alive", 90, "the leader to write")
    last.run("weftctl", "leave", "--yes")

    def gone():
        now = ways(first)
        return now[0] == stay and last.address not in now[1] and last.address not in now[2] or \
            NotYet(f"{now}, not {stay}")
    wait_until(gone, 30, f"{last.name}'s ways are gone from {first.name}, the dead one's are not")


def test_restart():
    with Cluster(3) as cluster:
        pods = cluster.attach_pods(2)
        cluster.wait_connected()
        traffic.assert_all_answer(traffic.matrix(cluster, pods))
        check_continuity(cluster, pods)
        step("continuity: serves at once, alone")
        check_del_while_away(cluster)
        step("DEL while the agent is away")
        check_repair(cluster, pods)
        check_tunnel_lost(cluster, pods)
        step("what others deleted was put back")
        pods = check_reboot(cluster, pods)
        step("reboot with its disk")
        check_lost_disk(cluster, pods)
        step("reboot without its disk: its old name is refused, another one serves")
        check_left_beside_dead(cluster)
        step("who left is gone from a kernel that holds a dead node's ways")
