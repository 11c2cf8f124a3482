# SPDX-License-Identifier: Apache-2.0
"""The nodes share a lan that has IPv6 only; the way outside is IPv4, through each node's NAT."""

import contextlib
import os
import socket

import pytest

from wefttest import Cluster, NotYet, dual, mtu, traffic, wait_until
from wefttest.access import open_host
from wefttest.agent import stopped
from wefttest.layout import NAT_ADDRESS, SECRET, UNDERLAY, UNDERLAY6
from wefttest.place import has_ipv6
from wefttest.traffic import Capture

pytestmark = [pytest.mark.story, pytest.mark.cores(0.5)]

PORT = 6785


@pytest.fixture(scope="module")
def cluster():
    """n1 is told its address; n2 follows its peers, among bad addresses; n3 has --iface."""
    if not has_ipv6():
        pytest.skip("this kernel has no IPv6")
    with Cluster(3, ipv6_lan=True, start=False) as made:
        n1, n2, n3 = made.nodes
        mtu.cut_into_frames(made)
        add_bad_addresses(n2)
        add_bad_addresses(n3)
        n1.agent.creates = True
        for node, flags in ((n1, ["--node-ip", n1.address]), (n2, []), (n3, ["--iface", "eth0"])):
            node.agent.start("--name", node.name, "--secret-file", SECRET, *flags,
                             "--peer", ",".join(f"[{n.address}]:{PORT}" for n in made.nodes))
        for node in made.nodes:
            node.agent.wait_ready()
        yield made


@pytest.fixture(scope="module")
def pods(cluster):
    made = cluster.attach_pods(1)
    cluster.wait_connected()
    return made


def add_bad_addresses(node):
    """A deprecated and a temporary one, which the kernel prefers, and one that stays tentative."""
    for key, value in (("use_tempaddr", 2), ("accept_dad", 0)):
        node.sysctl(f"net/ipv6/conf/eth0/{key}", value)
    node.ip(f"""addr add {UNDERLAY6}:d{node.number}/64 dev eth0 nodad preferred_lft 0
                addr change {node.address}/64 dev eth0 nodad mngtmpaddr""")
    wait_until(lambda: "temporary" in node.run("ip", "-6", "addr", "show", "eth0", "-tentative")
               or NotYet("none"), 30, "a temporary address")
    for key, value in (("accept_dad", 1), ("dad_transmits", 1000)):
        node.sysctl(f"net/ipv6/conf/eth0/{key}", value)
    node.ip(f"addr add {UNDERLAY6}:e{node.number}/64 dev eth0")


def underlay_of(node):
    return node.agent.status()["underlay"]


@contextlib.contextmanager
def like_a_tcp_probe(node, peer):
    """Agents test TCP between their addresses in the range, but only now and then."""
    peer.weftctl("route", "add", peer.name, "--node", node.name)
    traffic.wait_open(traffic.Dial(node, peer, "tcp/9", peer.overlay_address()))
    with traffic.listen(peer, False, "tcp", 0) as server:
        with traffic.inside(node):
            client = socket.create_connection((peer.overlay_address(), server.getsockname()[1]))
        with client:
            yield


def test_pods_reach_each_other_and_the_outside(cluster, pods):
    traffic.assert_all_answer(traffic.matrix(cluster, pods))
    mtu.assert_carries(pods[0], pods[1], 1430)


def test_nodes_choose_their_stable_address(cluster):
    assert [underlay_of(n) for n in cluster.nodes] == [n.address for n in cluster.nodes]
    node = cluster.nodes[1]
    wait_until(lambda: node.agent.count("connections_up") == 2 or NotYet("fewer"), 30, "two links")
    with like_a_tcp_probe(node, cluster.nodes[0]):
        links = node.run("ss", "-Htn", "state", "established",
                         f"( sport = {PORT} or dport = {PORT} )").split()
    assert ({word.rpartition(":")[0] for word in links if ":" in word} ==
            {f"[{n.address}]" for n in cluster.nodes})


def test_tunnel_is_not_tracked(cluster):
    tracked = cluster.nodes[0].run("cat", "/proc/net/nf_conntrack").splitlines()
    assert tracked, "conntrack lists nothing at all"
    assert [l for l in tracked if " udp " in l and f"dport={PORT}" in l] == []


def test_fragments_are_joined(cluster):
    """Linux does not fragment a tunnel's IPv6 packets, so this is a plain datagram to its port."""
    sender, node, _ = cluster.nodes
    with traffic.new_socket(sender, True, socket.SOCK_DGRAM) as sock:
        ipv4_inside = bytes(20) + b"\x08\x00" + bytes(3000)
        traffic.as_tunnel(sock).sendto(ipv4_inside, (node.address, PORT))
        ports = f"sport={sock.getsockname()[1]} dport={PORT}"
    wait_until(lambda: ports in node.run("cat", "/proc/net/nf_conntrack") or NotYet("not tracked"),
               30, "fragments to be joined")


def test_only_members_use_the_tunnel(cluster, pods):
    """The same datagram passes from a member, so only the sender's address stops it."""
    node = pods[2].node
    mac = node.json("ip", "-j", "link", "show", "weft-vx")[0]["address"]
    # A peer's probes are counted too, if they arrive before this node has heard of that peer.
    before = node.drop_counters()["drop_vxlan_from_stranger"]
    for sender, arrive in ((cluster.router, 0), (cluster.nodes[0], 20)):
        capture = Capture(pods[2])
        sender.run(*traffic.python("spoof"), "vxlan", node.address, PORT, PORT, mac,
                   pods[0].address, pods[2].address, 7100, 20)
        traffic.assert_all_answer([(sender, node.address, node.name)])
        assert capture.end().tokens == arrive, f"VXLAN from {sender.name}"
    assert node.drop_counters()["drop_vxlan_from_stranger"] - before == 20


def test_pod_reaches_no_port_of_a_node(pods):
    """Even on a host that a manager has opened."""
    open_host(pods[0].node, pods[1].node, pods[0])
    for node in (pods[0].node, pods[1].node):
        with traffic.serving([node], 8080):
            assert pods[0].json(*traffic.python("tcp"), "knock",
                                f"{node.overlay_address()},{PORT},8080") == []


def wait_underlay(node, address):
    wait_until(lambda: underlay_of(node) == address or NotYet(underlay_of(node)), 30,
               f"the underlay of {node.name} to be '{address}'")


def wait_answers(pods):
    pairs = [(a, b.address, b.name) for a in pods for b in pods]
    wait_until(lambda: not traffic.ping_all(pairs, 1)[1] or NotYet("some do not"), 60,
               "all pods to answer")


def test_node_follows_its_address(cluster, pods):
    """Without its address a node waits, though it has IPv4; a further address moves nothing."""
    node, moved = cluster.nodes[1], f"{UNDERLAY6}:99"
    node.ip(f"addr add {moved}/64 dev eth0 nodad")
    node.ip("link set eth0 mtu 1400")
    mtu.wait_tunnel(node, 1330)
    assert underlay_of(node) == node.address, "the address, beside a newer one"
    node.sysctl("net/ipv6/conf/eth0/mtu", 1300)  # as a router's advertisement does
    node.ip(f"addr del {moved}/64 dev eth0")
    mtu.wait_route(cluster.nodes[0], pods[1], 1230)
    node.ip(f"addr del {node.address}/64 dev eth0")
    wait_underlay(node, "")
    node.ip(f"addr add {moved}/64 dev eth0 nodad")
    wait_underlay(node, moved)
    wait_answers(pods)
    assert NAT_ADDRESS not in node.agent.log_text(), "it has tried IPv4"


def test_packets_in_flight_do_not_pin_the_old_address(cluster, pods):
    """The kernel remembers the source address with which it last sent to each peer."""
    node, moved = cluster.nodes[1], f"{UNDERLAY6}:98"
    old = underlay_of(node)
    with stopped(node.agent):
        node.ip(f"""addr del {old}/64 dev eth0
                    addr add {moved}/64 dev eth0 nodad""")
        for cpu in os.sched_getaffinity(0):
            node.run("taskset", "-c", cpu, "ping", "-c1", "-W0.2", pods[0].address, check=False)
    wait_underlay(node, moved)
    wait_answers(pods)


def first_bytes(source, target):
    """An agent speaks first."""
    return int(source.run("bash", "-c", f"head -c 1 </dev/tcp/{target.address}/6785 | wc -c"))


def traces_of(node, pod):
    """The route to the pod, and its node's address in forwarding entries and in the table."""
    texts = node.run("bridge", "fdb", "show", "dev", "weft-vx"), str(node.weft_table())
    return [text for text in texts if pod.node.address in text] or node.route_to(pod.address)


def test_node_of_another_family_is_set_apart(cluster, pods, screen):
    """n3 goes to IPv4, where it is alone, and comes back."""
    n1, _, n3 = cluster.nodes
    options = n3.agent.options
    n3.ip(f"addr add {UNDERLAY}.13/24 dev eth0")
    n3.agent.restart(*options, "--node-ip", f"{UNDERLAY}.13", ready=False)
    screen(dual.wait_named(n1, "n3", "IPv4"), "n1")
    n3.agent.wait_warning("underlay", "IPv6")
    mtu.wait_tunnel(n3, 1450)
    wait_until(lambda: not traces_of(n1, pods[2]) or NotYet(traces_of(n1, pods[2])), 30,
               "n1 to remove what leads to n3")
    assert n1.agent.count("kernel", "repaired") == 0
    assert [first_bytes(n3, n1), first_bytes(n1, n3)] == [1, 0], "bytes from agents over IPv6"
    assert [n.agent.count("kernel", "failed") for n in (n1, n3)] == [0, 0]
    n3.agent.restart(*options, ready=False)
    wait_answers(pods)
