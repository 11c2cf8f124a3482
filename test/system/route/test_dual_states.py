# SPDX-License-Identifier: Apache-2.0
"""IPv6 is switched on in a running cluster, node by node, gets another prefix, and is switched off.
Each host that cannot serve it says why, and the hint that it names works. IPv4 loses no packet."""

import re

import pytest

from wefttest import dual, step, traffic, verdicts, wait_until
from wefttest.dual import DualCluster

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

TROUBLE = "gives new pods no IPv6 address"
PREFIX = ("--v6-prefix", "fd12:3456:789a::/48")


def restart(cluster, node, *flags):
    node.agent.stop()
    cluster.start_agent(node, flags)
    node.agent.wait_ready()


def follow_hint(node):
    """As an operator would: with the command that status shows."""
    fault = next(f for f in node.agent.status()["faults"]
                 if (f["kind"], f["node"]) == ("no-ipv6", node.name))
    command = re.search(r"'(sysctl .*)'", fault["next"])[1]
    for setting in command.split()[2:]:
        key, value = setting.split("=")
        node.sysctl(key if "/" in key else key.replace(".", "/"), value)
    dual.wait_warning(node, TROUBLE, False)


def advertise(cluster, node):
    dual.forge(cluster.router, "eth0", f"{node.macs[0]} fe80::1 ff02::1 advert")


def check_forwarding(cluster, node):
    def learnt():
        return "default" in node.run("ip", "-6", "route", "show", "proto", "ra")
    advertise(cluster, node)
    restart(cluster, node, *dual.FLAGS)
    dual.wait_warning(node, "forwarding is off, and would cost eth0 the routes")
    assert node.run("weftctl", "status", check=False).returncode == 3, "the exit code of status"
    assert not node.pod("early").attach().address6, "a pod gets an address that cannot work"
    assert learnt(), "the agent took the host's default route away"
    follow_hint(node)
    assert learnt(), "the hint took the host's default route away"
    step("forwarding is off; the hint keeps the route that a router advertised")


def check_switch_on(cluster, n1, n2):
    check_forwarding(cluster, n2)
    dual.wait_warning(n1, "n2 has IPv6, unlike this node")
    dual.wait_warning(n2, "n1 has no IPv6, unlike this node")
    dual.wait_warning(n2, "2 pods here with no IPv6 address")
    assert dual.state(n1) == [], "IPv6 objects of a node without IPv6"
    n1.sysctl(dual.FORWARDING, 1)
    restart(cluster, n1, *dual.FLAGS)
    for node in (n1, n2):
        dual.wait_warning(node, "unlike this node", False)
    near, far = n1.pod("near").attach(), n2.pod("far").attach()
    dual.reach(near, far.address6)
    step("switched on node by node")
    return near, far


def check_disabled(near, far):
    node, wanted = near.node, dual.state(near.node)
    node.sysctl("net/ipv6/conf/all/disable_ipv6", 1)
    dual.wait_warning(node, "it is disabled")
    pod = node.pod("meanwhile").attach()
    assert not pod.address6, "a pod gets an address that cannot work"
    assert node.agent.status()["kernel"]["failed"] == 0, "failed kernel objects"
    pod.remove()
    follow_hint(node)
    dual.wait_state(node, wanted, "IPv6 to return")
    dual.reach(near, far.address6)
    pod = node.pod("unwilling")
    pod.sysctl("net/ipv6/conf/default/disable_ipv6", 1)
    assert not pod.attach().address6, "a pod with disable_ipv6 has an address"
    traffic.assert_all_answer([(far, pod.address, pod.name)])
    dual.wait_state(node, wanted, "nothing of IPv6 for that pod")
    step("disable_ipv6 on the node, and in a pod")


def check_mtu(near, far):
    node, wanted = near.node, dual.state(near.node)
    node.ip("link set eth0 mtu 1300")
    dual.wait_warning(node, "raise the MTU of eth0 by 30")
    pod = node.pod("small").attach()
    assert not pod.address6, "a pod gets an address that cannot work"
    assert node.agent.status()["kernel"]["failed"] == 0, "failed kernel objects"
    pod.remove()
    node.ip("link set eth0 mtu 1500")
    dual.wait_warning(node, TROUBLE, False)
    dual.wait_state(node, wanted, "IPv6 to return")
    dual.reach(near, far.address6)
    step("an MTU below 1280, and back")


def check_switch_off(cluster, near, far):
    restart(cluster, far.node)
    dual.wait_state(far.node, [], "no IPv6 object to stay")
    dual.wait_warning(far.node, "1 pod here with an IPv6 address that is no longer routed")
    assert f"{far.address6} (not routed)" in far.node.run("weftctl", "pods"), "weftctl pods"
    restart(cluster, far.node, *dual.FLAGS)
    dual.reach(near, far.address6)
    step("switched off and on again: the pod has its address back")


def check_lans_prefix(cluster, node):
    node.agent.stop()
    cluster.start_agent(node, (*dual.FLAGS, "--v6-prefix", f"{dual.LAN}:/48"))
    wait_until(lambda: not node.agent.alive, 30, "a refusal of the lan's prefix")
    assert "overlaps the route fd00:56::" in node.agent.log_text(True), "the route is not named"
    cluster.start_agent(node, dual.FLAGS)
    node.agent.wait_ready()
    node.ip(f"route add unreachable {PREFIX[1]}")  # a wider route is no obstacle


def check_new_prefix(cluster, n1, n2):
    check_lans_prefix(cluster, n2)
    restart(cluster, n1, *dual.FLAGS, *PREFIX)
    dual.wait_warning(n1, "n2 may still use the old one")
    restart(cluster, n2, *dual.FLAGS, *PREFIX)
    for node in (n1, n2):
        dual.wait_warning(node, TROUBLE, False)
        dual.wait_warning(node, "no longer routed")
    near, far = n1.pod("near2").attach(), n2.pod("far2").attach()
    assert far.address6.startswith("fd12:3456:789a:"), f"the new prefix: {far.address6}"
    dual.reach(near, far.address6)
    assert [line for line in dual.state(n1) if re.search(" fd(?!12:3456:789a:)", line)] == [], (
        "objects of the old prefix")
    step("the flag on all nodes changes the prefix")
    return near, far


def check_native(cluster, near, far):
    for node in cluster.nodes:
        restart(cluster, node, *dual.FLAGS, *PREFIX, "--native-routing=auto")
    for pod, other in ((near, far), (far, near)):
        wait_until(lambda: pod.node.route_to(other.address)[0] == "eth0", 60, "a native route")
        assert pod.node.route_to(other.address6)[0] == "weft-vx", "the way of IPv6"
    traffic.assert_all_answer([(near, far.address6, far.name)])
    verdicts.firewall(far.node, inbound=f"{verdicts.TUNNEL} drop")
    verdicts.wait_path(far.node, near.node, "unreachable in")
    verdicts.firewall(far.node)
    verdicts.wait_verdict(cluster.nodes, "", "the tunnel is whole again")
    step("beside native routes IPv6 stays in the tunnel, which is still measured")


def check_lost_block(cluster, leader, pod):
    node = pod.node
    node.agent.kill()
    leader.run("weftctl", "leader", "move", "--force")  # it hears no other member
    leader.run("weftctl", "forget", node.name, "--yes")
    successor = cluster.add_node(3)
    successor.agent.start(*[successor.address if word == node.address else word
                       for word in node.agent.options])
    successor.agent.wait_ready()
    dual.reach(pod, dual.card_of(node))
    node.agent.start()
    dual.wait_warning(node, "outside this node's blocks")
    wait_until(lambda: not node.run("ip", "-6", "route", "show", pod.address6), 30,
               "the pod's route to go")
    before = dual.echoes(node)
    traffic.ping(pod, dual.card_of(node), 1)
    assert dual.echoes(node) == before, "packets from the isolated pod"
    step("a pod in a lost block is isolated")


def test_dual_states():
    with DualCluster(2, (), ()) as cluster:
        n1, n2 = cluster.nodes
        old = cluster.attach_pods(1)
        cluster.wait_connected()
        with traffic.Stream(*old, rate=200) as stream:
            near, far = check_switch_on(cluster, n1, n2)
            check_switch_off(cluster, near, far)
            check_disabled(near, far)
            check_mtu(near, far)
            near, far = check_new_prefix(cluster, n1, n2)
            assert stream.end()["lost"] == 0, "lost IPv4 packets"
        check_native(cluster, near, far)
        check_lost_block(cluster, n1, far)
