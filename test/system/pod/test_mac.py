# SPDX-License-Identifier: Apache-2.0
"""A pod may change its MAC, whoever does it and whether an agent runs or not: both ways go on at
once. So it is for pods that an earlier version made, on a host without a default route, and for
each interface of a pod; a pod that answers no ARP is reached at the MAC that it was made with."""

import json

import pytest

from wefttest import Cluster, NotYet, step, traffic, wait_until
from wefttest.pod import CONFIG

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

TUNING = "/usr/lib/cni/tuning"  # of Debian's package containernetworking-plugins
REPAIR_S = 90


def new_mac(number):
    return f"02:11:22:33:44:{number:02x}"


def must_reach(pod, far, *interface_address):
    """The pod says nothing by itself: whoever asks it first must find it."""
    address = interface_address[0] if interface_address else pod.address
    for place in (pod.node, far):
        answer = traffic.ping(place, address, 1)
        assert answer is None, f"{place.name} -> {pod.name} ({address}): {answer}"
    for target in (pod.node.address, far.address):
        answer = traffic.ping(pod, target, 1, "-I", address)
        assert answer is None, f"{pod.name} ({address}) -> {target}: {answer}"


def neighbour(pod):
    """The node's neighbour entry of the pod."""
    found = pod.node.json("ip", "-j", "neigh", "show", pod.address, "dev", pod.host_end)
    return found[0] if found else {}


def change(pod, number, interface="eth0"):
    pod.ip(f"link set {interface} address {new_mac(number)}")


def check_change(pod, far):
    change(pod, 1)
    must_reach(pod, far)
    assert neighbour(pod)["lladdr"] == new_mac(1), "the node's neighbour"


def check_tuning(pod, far):
    """Chained behind Weft, as podman and multus do for a MAC of one's choice."""
    config = {"cniVersion": "1.0.0", "name": "weft", "type": "tuning", "mac": new_mac(2),
              "dataDir": "/run/tuning", "prevResult": pod.result}
    env = {"CNI_COMMAND": "ADD", "CNI_CONTAINERID": pod.container_id, "CNI_NETNS": pod.path,
           "CNI_IFNAME": "eth0", "CNI_PATH": "/usr/lib/cni"}
    pod.node.run(TUNING, stdin=json.dumps({**CONFIG, **config}), env=env)
    assert pod.link("eth0")["address"] == new_mac(2), "the MAC that was asked for"
    must_reach(pod, far)


def check_without_agent(pod, far):
    """Nobody is there when it changes, and who comes then leaves it as it is."""
    agent = pod.node.agent
    agent.kill()
    change(pod, 3)
    must_reach(pod, far)
    agent.start()
    agent.wait_ready()
    assert neighbour(pod)["lladdr"] == new_mac(3), "the node's neighbour after a start"
    must_reach(pod, far)


def check_without_default_route(pod, far):
    pod.node.ip("route del default")
    change(pod, 4)
    must_reach(pod, far)


def check_earlier_version(pod, far):
    """It made neighbours permanent, so that ARP could not correct them, and answered no ARP."""
    node, first = pod.node, pod.link("eth0")["address"]
    node.agent.kill()
    node.ip(f"neigh replace {pod.address} lladdr {first} dev {pod.host_end} nud permanent")
    node.sysctl(f"net/ipv4/conf/{pod.host_end}/proxy_arp", 0)
    node.agent.start()
    node.agent.wait_ready()
    wait_until(lambda: "PERMANENT" not in neighbour(pod)["state"] or NotYet(neighbour(pod)),
               REPAIR_S, "a neighbour that ARP may correct")
    assert "by another program" not in node.agent.log_text(True), (
        "the version before was a stranger")
    change(pod, 5)
    must_reach(pod, far)


def check_unanswered(pod, far):
    """ARP is the first to be asked, and not the last."""
    pod.sysctl("net/ipv4/conf/eth0/arp_ignore", 8)
    pod.node.run("ip", "neigh", "flush", "dev", pod.host_end)
    wait_until(lambda: traffic.ping(pod.node, pod.address, 1) is None, REPAIR_S,
               f"{pod.name}, which answers no ARP, is reached")
    must_reach(pod, far)


def check_second_interface(pod, far):
    pod.node.run("weftctl", "attach", pod.path, "--ifname", "net1")
    address = next(a["local"] for a in pod.link("net1")["addr_info"] if a["family"] == "inet")
    change(pod, 6, "net1")
    must_reach(pod, far, address)
    must_reach(pod, far)


def test_mac():
    with Cluster(2) as cluster:
        node, other = cluster.nodes
        far = other.pod("far").attach()
        pods = {name: node.pod(name).attach() for name in ("changed", "old", "mute")}
        cluster.wait_connected()
        for check_one, name in ((check_change, "changed"), (check_tuning, "changed"),
                                (check_without_agent, "changed"),
                                (check_without_default_route, "changed"),
                                (check_earlier_version, "old"), (check_unanswered, "mute"),
                                (check_second_interface, "changed")):
            check_one(pods[name], far)
            step(check_one.__name__)
        for line in node.agent.log_text().splitlines():
            flushed = f"neighbour {pods['mute'].address} at" in line
            assert flushed or ("another program" not in line and "objects failed" not in line), (
                f"in the log: {line}")
