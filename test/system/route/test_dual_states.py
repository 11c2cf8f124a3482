# SPDX-License-Identifier: Apache-2.0
"""IPv6 is switched on in a running cluster, node by node, gets another prefix, and is switched off.
Each host that cannot serve it says why, and the hint that it names works. IPv4 loses no packet."""

import re

import pytest

from wefttest import dual, routes, traffic, verdicts, wait_until
from wefttest.dual import DualCluster

pytestmark = [pytest.mark.ci, pytest.mark.story, pytest.mark.cores(0.1)]

PREFIX = ("--v6-prefix", "fd12:3456:789a::/48")


@pytest.fixture(scope="module")
def cluster():
    with DualCluster(2, flags=(), settings=()) as made:
        yield made


@pytest.fixture(scope="module", autouse=True)
def ipv4_stream(cluster):
    pods = cluster.attach_pods(1)
    cluster.wait_connected()
    with traffic.Stream(*pods, rate=200) as stream:
        yield stream


def pods_named(cluster, name):
    return [node.pods[name] for node in cluster.nodes]


def restart(cluster, node, *flags):
    node.agent.stop()
    cluster.start_agent(node, flags)
    node.agent.wait_ready()


def own_fault(node, status):
    return next((fault for fault in status["faults"]
                 if (fault["code"], fault["node"]) == ("no-ipv6", node.name)), None)


def wait_fault(node):
    """Returns its reason and its hint."""
    status = node.agent.wait_status(lambda status: own_fault(node, status), "the fault no-ipv6")
    return "{why}\n{next}".format(**own_fault(node, status))


def wait_no_fault(node):
    node.agent.wait_status(lambda status: "no-ipv6" not in [f["code"] for f in status["faults"]],
                           "the end of the fault no-ipv6")


def follow_hint(node):
    """As an operator would: with the command that status shows."""
    for setting in re.search(r"'sysctl -w (.*)'", wait_fault(node))[1].split():
        key, value = setting.split("=")
        node.sysctl(key if "/" in key else key.replace(".", "/"), value)
    wait_no_fault(node)


def assert_new_pod_has_ipv4_only(node):
    pod = node.pod("meanwhile").attach()
    assert not pod.address6
    assert node.agent.status()["kernel"]["failed"] == 0
    pod.remove()


def test_hint_for_forwarding_keeps_the_advertised_route(cluster, screen):
    def has_default_route():
        return "default" in node.run("ip", "-6", "route", "show", "proto", "ra")
    node = cluster.nodes[1]
    dual.forge(cluster.router, "eth0", f"{node.macs[0]} fe80::1 ff02::1 advert")
    restart(cluster, node, *dual.FLAGS)
    screen(wait_fault(node))
    node.weftctl("status", code=3)
    assert not node.pod("early").attach().address6
    assert has_default_route()
    follow_hint(node)
    assert has_default_route()


def test_nodes_with_different_families_warn(cluster, screen):
    n1, n2 = cluster.nodes
    screen(dual.wait_named(n1, "n2", "--families"), "n1")
    screen(dual.wait_named(n2, "n1", "--families"), "n2")
    screen(dual.wait_named(n2, "2 pods"), "pods")
    assert dual.state(n1) == []


def test_last_node_switches_on(cluster):
    cluster.nodes[0].sysctl(dual.FORWARDING, 1)
    restart(cluster, cluster.nodes[0], *dual.FLAGS)
    for node in cluster.nodes:
        dual.wait_no_warning(node, "--families")
    near, far = (node.pod("dual").attach() for node in cluster.nodes)
    dual.reach(near, far.address6)


def test_pod_has_its_address_back_after_off_and_on(cluster, screen):
    near, far = pods_named(cluster, "dual")
    restart(cluster, far.node)
    dual.wait_state(far.node, [], "no IPv6 object to stay")
    screen(dual.wait_named(far.node, "1 pod"))
    screen(re.search(rf"{far.address6} (\(.*\))", far.node.weftctl("pods"))[1], "pods")
    restart(cluster, far.node, *dual.FLAGS)
    dual.reach(near, far.address6)


def test_disable_ipv6_on_the_node(cluster):
    near, far = pods_named(cluster, "dual")
    node, wanted = near.node, dual.state(near.node)
    node.sysctl("net/ipv6/conf/all/disable_ipv6", 1)
    dual.wait_named(node, "disable_ipv6=0")
    assert_new_pod_has_ipv4_only(node)
    follow_hint(node)
    dual.wait_state(node, wanted, "IPv6 to return")
    dual.reach(near, far.address6)


def test_disable_ipv6_in_a_pod(cluster):
    near, far = pods_named(cluster, "dual")
    wanted, pod = dual.state(near.node), near.node.pod("unwilling")
    pod.sysctl("net/ipv6/conf/default/disable_ipv6", 1)
    assert not pod.attach().address6
    traffic.assert_all_answer([(far, pod.address, pod.name)])
    dual.wait_state(near.node, wanted, "nothing of IPv6 for that pod")


def test_mtu_below_1280_and_back(cluster, screen):
    near, far = pods_named(cluster, "dual")
    node, wanted = near.node, dual.state(near.node)
    node.ip("link set eth0 mtu 1300")
    screen(dual.wait_named(node, "MTU", "1280"))
    assert_new_pod_has_ipv4_only(node)
    node.ip("link set eth0 mtu 1500")
    wait_no_fault(node)
    dual.wait_state(node, wanted, "IPv6 to return")
    dual.reach(near, far.address6)


def test_prefix_of_the_lan_is_refused(cluster, screen):
    node = cluster.nodes[1]
    node.agent.stop()
    cluster.start_agent(node, (*dual.FLAGS, "--v6-prefix", f"{dual.LAN}:/48"))
    assert node.agent.process.wait(30) != 0
    screen(node.agent.messages("err")[-1])
    cluster.start_agent(node, dual.FLAGS)
    node.agent.wait_ready()


def test_flag_on_all_nodes_changes_the_prefix(cluster, screen):
    n1, n2 = cluster.nodes
    n2.ip(f"route add unreachable {PREFIX[1]}")  # a wider route is no obstacle
    restart(cluster, n1, *dual.FLAGS, *PREFIX)
    dual.wait_named(n1, PREFIX[1], "n2")
    restart(cluster, n2, *dual.FLAGS, *PREFIX)
    for node in (n1, n2):
        wait_no_fault(node)
        screen(dual.wait_named(node, "1 pod", "an IPv6 address"))
    near, far = (node.pod("renumbered").attach() for node in cluster.nodes)
    assert far.address6.startswith("fd12:3456:789a:")
    dual.reach(near, far.address6)
    assert [line for line in dual.state(n1) if re.search(" fd(?!12:3456:789a:)", line)] == []


def test_ipv4_has_lost_no_packet(ipv4_stream):
    ipv4_stream.assert_no_loss()


def test_ipv6_stays_in_the_tunnel_beside_native_routes(cluster):
    near, far = pods_named(cluster, "renumbered")
    for node in cluster.nodes:
        restart(cluster, node, *dual.FLAGS, *PREFIX, "--native-routing=auto")
    routes.wait_device(near, far, "eth0", 90)
    for pod, other in ((near, far), (far, near)):
        assert pod.node.route_to(other.address6)[0] == "weft-vx"
    traffic.assert_all_answer([(near, far.address6, far.name)])


def test_tunnel_is_still_measured_beside_native_routes(cluster):
    n1, n2 = cluster.nodes
    verdicts.firewall(n2, inbound=f"{verdicts.TUNNEL} drop")
    verdicts.wait_path(n2, n1, "unreachable in")
    verdicts.firewall(n2)
    verdicts.wait_no_fault(cluster.nodes)


def test_pod_in_a_lost_block_is_isolated(cluster):
    leader, node = cluster.nodes
    pod = node.pods["renumbered"]
    node.agent.kill()
    leader.weftctl("leader", "move", "--force")  # it hears no other member
    leader.weftctl("forget", node.name, "--yes")
    successor = cluster.add_node(3)
    for returning in (successor, node):
        leader.invite(returning)
    successor.start_agent_as(node)
    successor.agent.wait_ready()
    dual.reach(pod, dual.card_of(node))
    node.agent.start()
    node.agent.wait_fault("foreign-pods")
    wait_until(lambda: not node.run("ip", "-6", "route", "show", pod.address6), 30,
               "the pod's route to go")
    before = dual.echoes(node)
    traffic.ping(pod, dual.card_of(node), 1)
    assert dual.echoes(node) == before
