# SPDX-License-Identifier: Apache-2.0
"""Three nodes, two pods on each: everything that should reach something does, with the source
address that it should have, at full MTU; whichever card the default route uses."""

import ipaddress

import pytest

from wefttest import Cluster, traffic
from wefttest.layout import OUTSIDE, RANGE
from wefttest.place import has_ipv6

pytestmark = pytest.mark.cores(0.5)

ECHO_BYTES = 4 << 20
IP_AND_ICMP = 28


@pytest.fixture(scope="module", params=["eth1", "eth0"])
def cluster(request):
    with Cluster(3, default_via=request.param) as made:
        yield made


@pytest.fixture(scope="module")
def pods(cluster):
    made = cluster.attach_pods(2)
    cluster.wait_connected()
    return made


def in_range(address):
    return ipaddress.ip_address(address) in ipaddress.ip_network(RANGE)


def test_everything_answers(cluster, pods):
    traffic.assert_all_answer(traffic.matrix(cluster, pods))


def test_agents_have_only_net_admin(cluster):
    for node in cluster.nodes:
        held = node.agent.confinement()
        assert [held[key] for key in ("CapPrm", "CapEff", "CapBnd")] == ["0000000000001000"] * 3
        assert held["NoNewPrivs"] == "1"


def test_status_is_well(cluster, screen):
    for node in cluster.nodes:
        status = node.agent.status()
        assert status["cluster_name"] == "weft"
        assert (status["underlay"], status["underlay_dev"]) == (node.address, "eth0")
        assert status["kernel"]["failed"] == 0
    text = cluster.nodes[0].weftctl("status", "--wait", "60", timeout_s=90)
    screen(text.partition(cluster.nodes[0].address)[0] + "...")


def test_addresses_are_unique(cluster, pods):
    """All different, each in a block of its node's, no two nodes with one block."""
    addresses = [pod.address for pod in pods] + [n.overlay_address() for n in cluster.nodes]
    assert len(set(addresses)) == len(addresses)
    assert all(map(in_range, addresses)), f"an address outside {RANGE}: {addresses}"
    owners = {}
    for node in cluster.nodes:
        block = ipaddress.ip_network(node.overlay_address() + "/26", strict=False)
        assert block not in owners, f"{node.name} and {owners.get(block)} both have {block}"
        owners[block] = node.name
        for pod in node.pods.values():
            assert ipaddress.ip_address(pod.address) in block, f"{pod.name} is not in {block}"
        listed = sorted(p["ip"] for p in node.agent.status("pods")["pods"])
        assert listed == sorted(p.address for p in node.pods.values())


def test_pods_see_sources_in_the_range(pods):
    near, far = pods[0], pods[-1]
    with traffic.serving([far], 8080):
        assert (traffic.ask(near, far.address, 8080, ECHO_BYTES) ==
                {"name": far.name, "client": near.address, "echoed": ECHO_BYTES})
        assert traffic.ask(near.node, far.address, 8080)["client"] == near.node.overlay_address()


def test_outside_sees_only_nodes(cluster, pods):
    with traffic.serving([cluster.outside], 80):
        for place in (pods[0], pods[-1], pods[0].node):
            answer = traffic.ask(place, OUTSIDE, 80, 1 << 20)
            assert not in_range(answer["client"]), f"{place.name} was not masqueraded"
            assert answer["echoed"] == 1 << 20


def test_ipv6_of_hosts_keeps_its_source(cluster):
    """Also if it has bytes where an IPv4 header has an address of the range: 0a20 is 10.32."""
    if not has_ipv6():
        pytest.skip("this kernel has no IPv6")
    node, far, _ = cluster.nodes
    for place, address in ((node, "fd99::1"), (far, "fd99::2")):
        place.sysctl("net/ipv6/conf/all/disable_ipv6", 0)
        place.ip(f"addr add {address}/64 dev eth0 nodad")
    with traffic.serving([far], 8086):
        for source in ("fd77::1", "fd77:0:a20::1"):
            node.ip(f"addr add {source}/128 dev lo nodad")
            far.ip(f"route add {source} via fd99::1")
            assert (traffic.ask(node, "fd99::2", 8086, ECHO_BYTES, source) ==
                    {"name": far.name, "client": source, "echoed": ECHO_BYTES})


def test_full_packets_pass_and_larger_ones_do_not(pods):
    near, far = pods[0], pods[-1]
    assert near.link("eth0")["mtu"] == 1450
    assert traffic.ping(near, far.address, 30, "-M", "do", "-s", 1450 - IP_AND_ICMP) is None
    assert traffic.ping(near, far.address, 1, "-M", "do", "-s", 1451 - IP_AND_ICMP)


def unowned_address(cluster):
    """Blocks are drawn by lot, so no address can be named beforehand."""
    runs = cluster.nodes[0].agent.status("ipam")["blocks"]
    owned = [ipaddress.ip_network(run["prefix"]) for run in runs if run["state"] == "owned"]
    assert len(owned) >= len(cluster.nodes), f"n1 knows of the blocks {owned} only"
    blocks = ipaddress.ip_network(RANGE).subnets(new_prefix=26)
    return str(next(block for block in blocks if not any(map(block.overlaps, owned)))[7])


def test_unowned_address_is_unreachable(cluster, pods):
    nobody = unowned_address(cluster)
    route = cluster.nodes[0].route_to(nobody)
    assert not route, f"{nobody} would leave the node by {route}"
    answer = traffic.ping(pods[0], nobody, 1)
    assert answer, f"{nobody} was answered"


def test_pods_work_without_agents(cluster, pods):
    for node in cluster.nodes:
        node.agent.stop()
    traffic.assert_all_answer(traffic.matrix(cluster, pods))
