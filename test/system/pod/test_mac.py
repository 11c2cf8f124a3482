# SPDX-License-Identifier: Apache-2.0
"""A pod may change its MAC, whoever does it and whether an agent runs or not. Traffic goes on at
once in both directions."""

import json

import pytest

from wefttest import NotYet, traffic, wait_until
from wefttest.layout import NAT_ROUTER
from wefttest.pod import CONFIG

pytestmark = pytest.mark.cores(0.25)

PLUGINS = "/usr/lib/cni"  # of Debian's package containernetworking-plugins
MAC = "02:11:22:33:44:55"
REPAIR_S = 90


@pytest.fixture
def pod(pod, far):
    """An attached pod whose first MAC the node has used."""
    assert_reachable(pod.attach(), far)
    return pod


@pytest.fixture
def no_default_route(node):
    """The kernel answers ARP by proxy only for addresses to which it has a route."""
    node.ip("route del default")
    yield
    node.ip(f"route add default via {NAT_ROUTER}")


def assert_reachable(pod, far, interface="eth0"):
    """The pod says nothing by itself, so whoever asks it first must find it."""
    address = pod.address_of(interface)
    for place in (pod.node, far):
        assert traffic.ping(place, address) is None, f"from {place.name}"
    for target in (pod.node.address, far.address):
        assert traffic.ping(pod, target, traffic.PING_S, "-I", address) is None


def assert_no_repairs(node, but=None):
    """The agent takes a new MAC for no damage, and nothing fails."""
    kernel = node.agent.status()["kernel"]
    assert [kind for kind, count in kernel["repairs"].items() if count and kind != but] == []
    assert kernel["failed"] == 0


def neighbour(pod):
    """The node's neighbour entry of the pod."""
    found = pod.node.json("ip", "-j", "neigh", "show", pod.address, "dev", pod.host_end)
    return found[0] if found else {}


def test_pod_changes_its_mac(node, pod, far):
    pod.ip(f"link set eth0 address {MAC}")
    assert_reachable(pod, far)
    assert neighbour(pod)["lladdr"] == MAC
    assert_no_repairs(node)


def test_chained_plugin_changes_the_mac(node, pod, far):
    """So podman and Multus give a pod the MAC of one's choice."""
    config = {**CONFIG, "type": "tuning", "mac": MAC, "dataDir": "/run/tuning",
              "prevResult": pod.result}
    node.run(f"{PLUGINS}/tuning", stdin=json.dumps(config),
             env=pod.cni_env("ADD", CNI_PATH=PLUGINS))
    assert pod.link("eth0")["address"] == MAC
    assert_reachable(pod, far)
    assert_no_repairs(node)


def test_change_without_an_agent(node, pod, far):
    node.agent.kill()
    pod.ip(f"link set eth0 address {MAC}")
    assert_reachable(pod, far)
    node.agent.restart()
    node.agent.wait_first_pass()
    assert neighbour(pod)["lladdr"] == MAC
    assert_reachable(pod, far)
    assert_no_repairs(node)


def test_change_without_a_default_route(node, pod, far, no_default_route):
    pod.ip(f"link set eth0 address {MAC}")
    assert_reachable(pod, far)
    assert_no_repairs(node)


def test_change_of_a_second_interface(node, pod, far, no_default_route):
    node.weftctl("attach", pod.path, "--ifname", "net1")
    pod.ip(f"link set net1 address {MAC}")
    assert_reachable(pod, far, "net1")
    assert_reachable(pod, far)
    assert_no_repairs(node)
    node.weftctl("detach", pod.path, "--ifname", "net1")


def test_pod_of_an_earlier_version(node, pod, far, no_default_route):
    """That version made neighbours permanent, so ARP could not correct them, and had no proxy."""
    first = pod.link("eth0")["address"]
    node.agent.kill()
    node.ip(f"neigh replace {pod.address} lladdr {first} dev {pod.host_end} nud permanent")
    node.sysctl(f"net/ipv4/conf/{pod.host_end}/proxy_arp", 0)
    node.agent.restart()
    wait_until(lambda: "PERMANENT" not in neighbour(pod)["state"] or NotYet(neighbour(pod)),
               REPAIR_S, "a neighbour that ARP may correct")
    pod.ip(f"link set eth0 address {MAC}")
    assert_reachable(pod, far)
    assert_no_repairs(node)


def test_pod_that_answers_no_arp_is_reached_at_its_first_mac(node, pod, far, no_default_route):
    pod.sysctl("net/ipv4/conf/eth0/arp_ignore", 8)
    node.run("ip", "neigh", "flush", "dev", pod.host_end)
    wait_until(lambda: traffic.ping(node, pod.address, 1) is None, REPAIR_S, "an answer")
    assert_reachable(pod, far)
    assert_no_repairs(node, but="neighbour")
