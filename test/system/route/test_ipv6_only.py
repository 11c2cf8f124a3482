# SPDX-License-Identifier: Apache-2.0
"""Pods with IPv6 alone: traffic, weftctl, CHECK, refusals, and restarts with and without records.
Then a node changes to IPv6 first."""

import ipaddress
import os

import pytest

from wefttest import NotYet, dual, step, traffic, wait_until
from wefttest.dual import key_of
from wefttest.pod import CONFIG

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

MAC = "02:11:22:33:44:55"
PORT = {"hostPort": 8080, "containerPort": 80, "protocol": "tcp"}


def asking(**runtime):
    return {**CONFIG, "runtimeConfig": runtime}


def must_hide_key(pod):
    node = pod.node
    for argv in (("ip", "route"), ("nft", "list", "map", "inet", "weft", "host_ports"),
                 ("weftctl", "pods"), ("weftctl", "pods", "-o", "json")):
        assert key_of(pod) not in (said := node.run(*argv)), f"{argv} shows the key: {said}"
    assert pod.check() == (0, None), "CHECK"


def check_tools(near, far):
    node = near.node
    wait_until(lambda: far.address in node.run("cat", "/run/weft/names/hosts", check=False).stdout,
               30, "the name of the far pod")
    for argv in (("cat", "/run/weft/names/hosts"), ("weftctl", "pods", "--all"),
                 ("weftctl", "who", "far"), ("weftctl", "trace", "near", "far")):
        print(said := node.run(*argv))
        assert far.address in said and key_of(far) not in said, f"{argv} names another address"
    assert "1 here, in fd" in (said := node.run("weftctl", "status")), said
    for place in (node, near):
        said = place.json("weftctl", "test", "--pods", "-o", "json")
        assert (said["failed"], said["not_tested"]) == (0, 0), f"weftctl test in {said}"


def check_damage(near, far):
    near.ip(f"addr add {key_of(near)} dev eth0\nroute add default dev eth0")
    assert traffic.ping(near, far.node.overlay_address(), 1), "a pod can use its key as an address"
    near.ip(f"addr del {key_of(near)}/32 dev eth0\naddr del {near.address}/128 dev eth0")
    assert "lost its IPv6 address" in near.check()[1]["msg"], "CHECK misses the lost address"
    said = near.node.run("weftctl", "doctor", check=False).stdout
    assert f"pod {near.address} has lost" in said, said
    near.ip(f"addr add {near.address} dev eth0 nodad")


def must_refuse(pod, words, config=None):
    code, said = pod.cni("ADD", config)
    assert code and words in said["msg"], f"no refusal with '{words}': {said}"
    assert len(pod.node.agent.status("pods")["pods"]) == 1, "pods after a refusal"


def check_refusals(near):
    node, pod = near.node, near.node.pod("odd")
    must_refuse(pod, "gives no IPv4", asking(ips=["10.32.0.9"]))
    must_refuse(pod, "get no IPv4", asking(portMappings=[{**PORT, "hostIP": "127.0.0.1"}]))
    pod.sysctl("net/ipv6/conf/default/disable_ipv6", 1)
    must_refuse(pod, "disable_ipv6")
    pod.sysctl("net/ipv6/conf/default/disable_ipv6", 0)
    node.sysctl(dual.FORWARDING, 0)
    dual.wait_warning(node, "forwarding is off")
    assert node.agent.status()["state"] != "ready", "a node without IPv6 is ready"
    must_refuse(pod, "does not work on this node")
    node.sysctl(dual.FORWARDING, 1)
    node.agent.wait_ready()
    wanted = str(ipaddress.ip_address(near.address) + 20)
    assert pod.attach(asking(ips=[wanted])).address == wanted, "the requested address"


def check_restarts(cluster, near, far):
    node = far.node
    with traffic.Stream(near, far) as stream:
        for lose_records in (False, True):
            node.agent.kill()
            if lose_records:
                os.unlink(node.root("/run/weft/pods.log"))
            node.agent.start(*("v6,v4" if word == "v6" else word for word in node.agent.options))
            node.agent.wait_ready()
            must_hide_key(far)
            traffic.ask(cluster.outside, dual.card_of(node), PORT["hostPort"])
        assert stream.end()["lost"] == 0, "packets lost in the restarts"
    dual.wait_warning(node, "1 pod here with no IPv4 address")
    both = node.pod("both").attach()
    assert (both.address, both.check()) == (both.address6, (0, None)), "IPv6 first, and CHECK"
    dual.reach(near, both.address)
    dual.reach(near.node, key_of(both))


def check_new_mac(near, far):
    near.ip(f"link set eth0 address {MAC}")
    dual.reach(near, far.address)
    near.node.ip(f"neigh replace {near.address} dev {near.host_end} lladdr 02:00:00:00:00:01")

    def repaired():
        return MAC in (said := near.node.run("ip", "neigh", "show", near.address)) or NotYet(said)
    wait_until(repaired, 10, "the agent repairs the neighbour with the new MAC")


def test_ipv6_only():
    with dual.DualCluster(2, ("--families", "v6", "--names=on"), ipv6_lan=True) as cluster:
        n1, n2 = cluster.nodes
        near, far = n1.pod("near").attach(), n2.pod("far").attach(asking(portMappings=[PORT]))
        traffic.start_server(far, "tcp", far.name, PORT["containerPort"])
        for address in (far.address, dual.OUTSIDE):
            dual.reach(near, address)
        must_hide_key(far)
        check_tools(near, far)
        check_damage(near, far)
        check_refusals(near)
        step("IPv6 alone works, and what needs IPv4 is refused")
        check_restarts(cluster, near, far)
        check_new_mac(near, far)
        step("a pod keeps its families through restarts, and a new one has IPv6 first")
