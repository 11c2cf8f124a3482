# SPDX-License-Identifier: Apache-2.0
"""Multicast in the network "shop", which has containers on three nodes. The network "blog" has
multicast too, and its container listens to the same group all the time."""

import contextlib
import re
import socket
import struct
import time
from types import SimpleNamespace

import pytest

from wefttest import Cluster, NotYet, access, metrics, policies, step, traffic, wait_until
from wefttest.access import GROUP, PORT, assert_each_hears_once, join, send, wait_heard
from wefttest.names import add_container, connect
from wefttest.relays import both, cut, wait_relays
from wefttest.verdicts import admit_only_weft, wait_whole

pytestmark = [pytest.mark.ci, pytest.mark.cores(0.25)]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(3, [metrics.OPEN]) as made:
        yield made


@pytest.fixture(scope="module")
def world(cluster):
    n1, n2, n3 = cluster.nodes
    admit_only_weft(n2)
    made = SimpleNamespace(n1=n1, n2=n2, n3=n3, blog=add_container(n2, "blog", "blog"), **{
        name: add_container(node, name, "shop")
        for name, node in (("a", n1), ("b", n1), ("c", n2), ("d", n3))})
    wait_whole(cluster.nodes)
    n1.weftctl("multicast", "on", "--network=shop,blog")
    return made


def wait_all_have_left(nodes):
    """Otherwise a new listener could hear a packet by the entry of an earlier one."""
    for node in nodes:
        wait_until(lambda node=node: not re.search(r"01:00:5e:(?!00:00:01)\S+ dev wf-mcast",
                                                   node.run("bridge", "fdb")), 20, "the leaves")


@pytest.fixture
def rig(cluster, world):
    wait_all_have_left(cluster.nodes)
    with join(world.blog) as stranger, join(world.n2) as host:
        yield world
        traffic.assert_silent(stranger, "to another network")
        traffic.assert_silent(host, "to a host")
    assert "nftables table" not in world.n2.agent.log_text()


def assert_all_hear(rig, sender, *pods, group=GROUP):
    listeners = [join(pod, group) for pod in pods]
    try:
        wait_heard(sender, *listeners, group=group)
        assert_each_hears_once(sender, listeners, group=group)
    finally:
        for listener in listeners:
            listener.close()
    wait_all_have_left([rig.n1, rig.n2, rig.n3])


def wait_groups(node, wanted):
    def is_listed():
        found = {group["address"]: group["listeners"]
                 for scope in node.weftctl_json("multicast", "list")["multicast"]
                 for group in scope["groups"] if scope["scope"] == "shop"}
        return found == wanted or NotYet(str(found))
    wait_until(is_listed, 20, f"the groups {wanted}")


@pytest.mark.parametrize("group", [GROUP, "224.0.0.251"])
def test_each_listener_gets_one_copy(rig, group):
    assert_all_hear(rig, rig.a, rig.a, rig.b, rig.c, rig.d, group=group)
    assert_all_hear(rig, rig.c, rig.a, rig.b, rig.d, group=group)


def test_checksums_are_right_without_offload(cluster, rig):
    """A veth marks checksums as good without computing them. A real card has them verified."""
    for node in cluster.nodes:
        node.run("ethtool", "-K", "eth0", "tx", "off", "rx", "off")
    rig.a.run("ethtool", "-K", "eth0", "rx", "off")
    assert_all_hear(rig, rig.c, rig.a, rig.b, rig.d)


def test_only_nodes_with_a_listener_get_a_copy(cluster, rig):
    wait_groups(rig.n1, {})
    begun = time.monotonic()
    with join(rig.c) as listener:
        wait_heard(rig.a, listener)
        step(f"the join took {time.monotonic() - begun:.2f} s")
        wait_groups(rig.n1, {GROUP: 1})
        metrics.wait_samples(cluster, rig.n1,
                             {f"weft_multicast_listeners{{scope=shop,group={GROUP}}}": 1})
        policies.assert_ruleset_parses(rig.n2)
        captures = [traffic.Capture(place) for place in (rig.n2, rig.n3, rig.b)]
        send(rig.a, b"?" + traffic.TOKEN)
        assert_each_hears_once(rig.a, [listener], [1])
        assert [capture.end().tokens for capture in captures] == [1, 0, 0]
    wait_groups(rig.n1, {})


def set_mtu(node, mtu):
    node.ip(f"link set eth0 mtu {mtu}")
    wait_until(lambda: node.json("ip", "-j", "link", "show", "weft-vx")[0]["mtu"] == mtu - 50, 30,
               "the tunnel's MTU")


def test_listener_with_a_smaller_mtu(rig):
    set_mtu(rig.n2, 1350)
    small = add_container(rig.n2, "small", "shop")
    set_mtu(rig.n2, 1500)
    assert small.link("eth0")["mtu"] == 1300
    assert_all_hear(rig, rig.a, small, rig.c)
    assert_all_hear(rig, rig.c, small, rig.a)
    small.remove()


def test_second_network_of_a_container(rig):
    proxy = add_container(rig.n1, "proxy", "front")
    connect(proxy, "shop")
    assert_all_hear(rig, rig.c, proxy)
    assert_all_hear(rig, proxy, rig.b, rig.c)
    assert "multicast list" in rig.n1.weftctl_refusal("trace", "a", GROUP)


def test_namespace_under_a_policy_that_denies_all(rig):
    near, far = rig.n1.add_pod("near", ns="team"), rig.n3.add_pod("far", ns="team")
    policies.load_policies([rig.n1], [policies.policy("none", {}, [], [], ns="team")])
    with join(rig.n3.add_pod("other", ns="shop")) as stranger:
        with join(far) as early:
            rig.n1.weftctl("multicast", "on", "--namespace=team")
            wait_heard(near, early)
        assert_all_hear(rig, rig.a, rig.d)
        traffic.assert_silent(stranger)
    rig.n1.weftctl("multicast", "off", "--namespace=team")
    policies.load_policies([rig.n1], [])


def test_nobody_can_forge_a_packet(cluster, rig):
    vni = next(link["linkinfo"]["info_data"]["id"] for link in rig.n3.json("ip", "-j", "-d", "link")
               if link["ifname"].startswith("wf-mcast"))
    packet = traffic.udp_packet(rig.a.address, GROUP, (PORT, PORT), "forged")
    frame = struct.pack("!II", 1 << 27, vni << 8) + bytes.fromhex("01005e0102030200000000010800")
    with join(rig.d) as listener:
        wait_heard(rig.a, listener)
        for place in (rig.blog, rig.d, cluster.router, rig.n1, rig.n3):
            for address in (rig.n3.address, rig.n3.overlay_address()):
                with traffic.udp_socket(place, address) as sock, contextlib.suppress(OSError):
                    sock.sendto(frame + packet, (address, 6789))
        with traffic.new_socket(rig.b, False, socket.SOCK_RAW, socket.IPPROTO_RAW) as sock:
            sock.sendto(packet, (GROUP, 0))
        assert_each_hears_once(rig.a, [listener], [1])
        with traffic.as_tunnel(traffic.udp_socket(rig.n1, GROUP)) as root:
            root.sendto(frame + packet, (rig.n3.overlay_address(), 6789))
        assert traffic.receive(listener, "the same frame from root")[0].startswith(b"forged")


def test_kernel_goes_on_while_agents_restart(cluster, rig):
    with join(rig.c) as listener:
        wait_heard(rig.a, listener)
        for node in (rig.n1, rig.n2):
            node.agent.kill()
            assert_each_hears_once(rig.a, [listener])
            with traffic.Hammer(rig.a, GROUP, PORT) as sender:
                node.agent.start()
                wait_whole(cluster.nodes)
                wait_groups(node, {GROUP: 1})
            for _ in range(sender.sent):
                traffic.receive(listener, f"one of {sender.sent} datagrams")


def test_joins_of_others_lose_nothing(rig):
    with join(rig.c) as listener:
        wait_heard(rig.a, listener)
        assert_each_hears_once(rig.a, [listener], [1])
        with traffic.Hammer(rig.a, GROUP, PORT) as sender:
            for group in ("239.9.9.1", "239.9.9.2", "239.9.9.3"):
                with join(rig.b, group), join(rig.c, group):
                    wait_groups(rig.n3, {GROUP: 1, group: 2})
        for _ in range(sender.sent):
            traffic.receive(listener, f"one of {sender.sent} datagrams")
        traffic.assert_silent(listener, "twice")


@pytest.mark.slow
def test_relayed_pair(cluster, rig):
    cut(cluster, *both(rig.n1, rig.n2))
    wait_relays(rig.n1, rig.n2, True)
    assert_all_hear(rig, rig.a, rig.c, rig.d)
    assert_all_hear(rig, rig.c, rig.a, rig.d)
    cut(cluster)


def test_off_and_reset_leave_nothing(cluster, world):
    world.n1.weftctl("route", "add", access.LAN, "via", "n1", "--network=shop")
    wait_until(lambda: "chain route_choose" in access.leftovers(world.n3), 30, "the route")
    world.n3.agent.stop()
    world.n3.ip("route flush table 6785")  # the ip rules must go without them too
    world.n3.run("weftd", "--reset=force")
    world.n1.weftctl("route", "remove", access.LAN)
    world.n1.weftctl("multicast", "off", "--network=shop,blog")
    access.wait_no_leftovers(cluster.nodes)
