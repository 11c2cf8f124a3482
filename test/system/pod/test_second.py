# SPDX-License-Identifier: Apache-2.0
"""An interface that comes to a namespace which has a way out already, as multus and
`weftctl attach --ifname` make them: the way out stays, both addresses are reached and answer, and
when the first interface goes the second takes over."""

import pytest

from wefttest import Cluster, step, traffic
from wefttest.layout import OUTSIDE
from wefttest.shared.pod_second import address_of, be_strict, must_reach, rules, way_to

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

FOREIGN = "172.31.7"  # another network that a namespace has


def check_weftctl(cluster, far):
    node = cluster.nodes[0]
    pod = node.pod("plain")
    be_strict(pod)
    for interface in ("eth0", "eth1", "eth2"):
        node.run("weftctl", "attach", pod.path, "--ifname", interface)
        assert way_to(pod, OUTSIDE) == "eth0", f"the way out once {interface} is there"
        assert way_to(pod, far.address) == "eth0", f"the way to pods once {interface} is there"
    for interface in ("eth0", "eth1", "eth2"):
        must_reach(cluster, far, pod, interface)
    listed = sorted((p["ifname"], p["ip"]) for p in node.agent.status("pods")["pods"]
                    if p["netns"] == pod.path)
    assert listed == [(i, address_of(pod, i)) for i in ("eth0", "eth1", "eth2")], "weftctl pods"
    step("three interfaces of one namespace")

    done = node.run("weftctl", "attach", pod.path, "--ifname", "eth1", check=False)
    assert done.returncode == 1 and "weftctl detach plain-plain --ifname eth1" in done.stderr, (
        f"eth1 once more: {done.stderr}")
    old = address_of(pod, "eth2")
    for _ in range(3):  # what an interface leaves behind does not pile up, and is in nobody's way
        node.run("weftctl", "detach", pod.path, "--ifname", "eth2")
        node.run("weftctl", "attach", pod.path, "--ifname", "eth2")
    assert address_of(pod, "eth2") != old, f"{old} did not rest"
    must_reach(cluster, far, pod, "eth2")
    assert rules(pod) == sorted(f"from {address_of(pod, i)} lookup {table} proto 87"
                                for i, table in (("eth1", 8701), ("eth2", 8702))), "rules"
    step("attached again")

    node.run("weftctl", "detach", pod.path, "--ifname", "eth0")
    assert way_to(pod, OUTSIDE) == "eth1", "the way out without eth0"
    answer = traffic.ping(pod, far.address)
    assert answer is None, f"{pod.name} without eth0 -> {far.name}: {answer}"
    must_reach(cluster, far, pod, "eth1")
    node.run("weftctl", "attach", pod.path)
    must_reach(cluster, far, pod, "eth0")
    assert way_to(pod, OUTSIDE) == "eth1", "the way out when eth0 comes last"
    step("the second takes over from the first")


def check_foreign(cluster, far):
    """eth0 and the default route are another network's: it keeps all but the way to pods."""
    node = cluster.nodes[0]
    pod = node.pod("foreign")
    be_strict(pod)
    other = node.pod("other")
    pod.ip(f"link add eth0 type veth peer name eth0 netns {other.name}")
    other.ip(f"addr add {FOREIGN}.1/24 dev eth0\nlink set eth0 up")
    pod.ip(f"""addr add {FOREIGN}.2/24 dev eth0
               link set eth0 up
               route add default via {FOREIGN}.1 metric 100""")
    node.run("weftctl", "attach", pod.path, "--ifname", "net1")
    assert way_to(pod, OUTSIDE) == "eth0", "the way out"
    assert way_to(pod, far.address) == "net1", "the way to pods"
    answer = traffic.ping(pod, far.address)
    assert answer is None, f"{pod.name} -> {far.name}: {answer}"
    must_reach(cluster, far, pod, "net1")
    node.run("weftctl", "attach", pod.path, "--ifname", "net2")
    assert (way_to(pod, OUTSIDE), way_to(pod, far.address)) == ("eth0", "net1"), "ways"
    must_reach(cluster, far, pod, "net2")
    node.run("weftctl", "detach", pod.path, "--ifname", "net1")
    assert (way_to(pod, OUTSIDE), way_to(pod, far.address)) == ("eth0", "net2"), "ways"
    step("beside another network")


def check_cni(cluster, far):
    """One container id, two interfaces: a DEL of one is not the other's."""
    pod = cluster.nodes[0].pod("multus").attach()
    code, result = pod.cni("ADD", CNI_IFNAME="net1")
    assert code == 0, f"ADD of net1: {result}"
    assert result["ips"][0]["address"] == f"{address_of(pod, 'net1')}/32", "the address"
    must_reach(cluster, far, pod, "eth0")
    must_reach(cluster, far, pod, "net1")
    code, result = pod.cni("DEL", CNI_IFNAME="net1")
    assert (code, pod.link("eth0") is None) == (0, False), f"DEL of net1: {result}"
    must_reach(cluster, far, pod, "eth0")
    step("by CNI")


def test_second():
    with Cluster(2) as cluster:
        far = cluster.nodes[1].pod("far").attach()
        cluster.wait_connected()
        check_weftctl(cluster, far)
        check_foreign(cluster, far)
        check_cni(cluster, far)
