# SPDX-License-Identifier: Apache-2.0
"""A further interface in a namespace, as Multus and `weftctl attach --ifname` make them. The way
out stays as it was, and each address is reached and answers."""

import pytest

from wefttest import traffic
from wefttest.capabilities import host_port, with_ports
from wefttest.layout import OUTSIDE, RANGE
from wefttest.pod import CONFIG
from wefttest.screens import masked_pods

pytestmark = pytest.mark.cores(0.5)

PORT = 7080
FOREIGN = "172.31.7"  # another network that a namespace has
STORAGE = {**CONFIG, "name": "storage", "defaultRoute": False}


def strict_pod(node, name):
    pod = node.pod(name)
    pod.use_strict_rp_filter()
    return pod


def attach(pod, interface):
    pod.node.weftctl("attach", pod.path, "--ifname", interface)


def detach(pod, interface):
    pod.node.weftctl("detach", pod.path, "--ifname", interface)


def add(pod, config, interface):
    code, result = pod.cni("ADD", config, CNI_IFNAME=interface)
    assert code == 0, result
    return result


def ways(pod, far):
    """The interfaces to the outside, and to other pods."""
    return pod.interface_to(OUTSIDE), pod.interface_to(far.address)


def rules(pod):
    lines = (line.split(":")[1].strip() for line in pod.run("ip", "rule").splitlines())
    return sorted(line for line in lines if "proto 87" in line)


def assert_reachable(pod, far, interface):
    """In both directions, by packet and by connection, and nobody is taken for a spoofer."""
    address = pod.address_of(interface)
    pod.node.run("ip", "neigh", "flush", "to", address)  # ARP, too, must go both ways
    before = pod.node.agent.status()["kernel"]["spoofed_packets"]
    for place in (far, pod.node, far.node):
        assert traffic.ping(place, address) is None, f"from {place.name}"
    with traffic.listen(pod, False, "tcp", PORT) as server:
        assert traffic.connect(far, address, PORT, server, size=30000) == far.address
    for target in (far.address, OUTSIDE):
        assert traffic.ping(pod, target, traffic.PING_S, "-I", address) is None
    assert pod.node.agent.status()["kernel"]["spoofed_packets"] == before


@pytest.mark.story
class TestThreeInterfaces:
    NAMES = ("eth0", "eth1", "eth2")

    @pytest.fixture(scope="class")
    def pod(self, node):
        return strict_pod(node, "plain")

    def test_first_stays_the_way_out(self, node, pod, far):
        for name in self.NAMES:
            attach(pod, name)
            assert ways(pod, far) == ("eth0", "eth0")
        for name in self.NAMES:
            assert_reachable(pod, far, name)
        listed = sorted((one["ifname"], one["ip"]) for one in node.agent.status("pods")["pods"]
                        if one["netns"] == pod.path)
        assert listed == [(name, pod.address_of(name)) for name in self.NAMES]

    def test_name_in_use_is_refused(self, node, pod):
        said = node.weftctl_refusal("attach", pod.path, "--ifname", "eth1")
        assert "weftctl detach plain-plain --ifname eth1" in said

    def test_rules_do_not_pile_up(self, pod, far):
        old = pod.address_of("eth2")
        for _ in range(3):
            detach(pod, "eth2")
            attach(pod, "eth2")
        assert pod.address_of("eth2") != old
        assert_reachable(pod, far, "eth2")
        assert rules(pod) == sorted([f"from {pod.address_of('eth1')} lookup 8701 proto 87",
                                     f"from {pod.address_of('eth2')} lookup 8702 proto 87"])

    def test_second_takes_over_from_the_first(self, node, pod, far):
        detach(pod, "eth0")
        assert pod.interface_to(OUTSIDE) == "eth1"
        assert traffic.ping(pod, far.address) is None
        assert_reachable(pod, far, "eth1")
        node.weftctl("attach", pod.path)
        assert_reachable(pod, far, "eth0")
        assert pod.interface_to(OUTSIDE) == "eth1"


def test_another_network_keeps_all_but_the_way_to_pods(node, far):
    pod, other = strict_pod(node, "foreign"), node.pod("other")
    pod.ip(f"link add eth0 type veth peer name eth0 netns {other.name}")
    other.ip(f"addr add {FOREIGN}.1/24 dev eth0\nlink set eth0 up")
    pod.ip(f"""addr add {FOREIGN}.2/24 dev eth0
               link set eth0 up
               route add default via {FOREIGN}.1 metric 100""")
    for name in ("net1", "net2"):
        attach(pod, name)
        assert ways(pod, far) == ("eth0", "net1")
        assert traffic.ping(pod, far.address) is None
        assert_reachable(pod, far, name)
    detach(pod, "net1")
    assert ways(pod, far) == ("eth0", "net2")


def test_del_of_one_interface_spares_the_other(pod, far):
    result = add(pod.attach(), CONFIG, "net1")
    assert result["ips"][0]["address"] == f"{pod.address_of('net1')}/32"
    assert_reachable(pod, far, "eth0")
    assert_reachable(pod, far, "net1")
    assert pod.cni("DEL", CNI_IFNAME="net1") == (0, None)
    assert_reachable(pod, far, "eth0")


def test_networks_without_a_default_route_come_first(node, far):
    pod = strict_pod(node, "secondary")
    for name in ("net1", "net2"):
        result = add(pod, STORAGE, name)
        assert [route["dst"] for route in result["routes"]] == [RANGE]
        assert pod.cni("CHECK", {**STORAGE, "prevResult": result}, CNI_IFNAME=name) == (0, None)
    assert pod.run("ip", "route", "show", "default") == ""
    assert traffic.ping(pod, far.address) is None
    pod.attach()
    assert ways(pod, far) == ("eth0", "eth0")
    for name in ("net1", "net2"):
        assert traffic.ping(far, pod.address_of(name)) is None
    assert_reachable(pod, far, "eth0")


def test_network_without_a_default_route_comes_second(node, far, screen):
    pod = node.pod("primary").attach()
    add(pod, STORAGE, "net1")
    for name in ("eth0", "net1"):
        assert_reachable(pod, far, name)

    count = len(rules(pod))
    assert pod.cni("DEL", STORAGE, CNI_IFNAME="net1") == (0, None)
    result = add(pod, STORAGE, "net1")
    assert (len(rules(pod)), pod.interface_to(far.address)) == (count, "eth0")
    pod.detach()
    assert traffic.ping(pod, far.address) is None

    pod.attach()
    pod.ip("route flush table all dev net1 proto 87")
    screen(masked_pods(pod.cni_refusal("CHECK", 100, {**STORAGE, "prevResult": result},
                                       CNI_IFNAME="net1")))


def test_udp_host_port_needs_the_default_route(pod, screen):
    code, error = pod.attach().cni("ADD", with_ports(host_port(9091, 53, "udp")), CNI_IFNAME="net1")
    assert code != 0
    screen(masked_pods(error["msg"]))
