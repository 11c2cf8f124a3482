# SPDX-License-Identifier: Apache-2.0
"""Pods with IPv6 alone: traffic, weftctl, CHECK, refusals, and restarts with and without records.
Then a node changes to IPv6 first."""

import ipaddress

import pytest

from wefttest import doctors, dual, traffic, wait_until
from wefttest.dual import key_of
from wefttest.pod import CONFIG

pytestmark = [pytest.mark.story, pytest.mark.cores(0.1)]

MAC = "02:11:22:33:44:55"
PORT = {"hostPort": 8080, "containerPort": 80, "protocol": "tcp"}


def asking(**runtime):
    return {**CONFIG, "runtimeConfig": runtime}


@pytest.fixture(scope="module")
def cluster():
    with dual.DualCluster(2, ("--families", "v6"), ipv6_lan=True) as made:
        yield made


@pytest.fixture(scope="module")
def near(cluster):
    return cluster.nodes[0].pod("near").attach()


@pytest.fixture(scope="module")
def far(cluster):
    return cluster.nodes[1].pod("far").attach(asking(portMappings=[PORT]))


@pytest.fixture
def odd(near):
    pod = near.node.pod("odd")
    yield pod
    pod.remove()


def assert_key_is_hidden(pod):
    for argv in (("ip", "route"), ("nft", "list", "map", "inet", "weft", "host_ports"),
                 ("weftctl", "pods"), ("weftctl", "pods", "-o", "json")):
        assert key_of(pod) not in pod.node.run(*argv)
    assert pod.check() == (0, None)


def refusal(pod, config=None):
    code, error = pod.cni("ADD", config)
    assert code
    assert len(pod.node.agent.status("pods")["pods"]) == 1
    return error["msg"]


def test_pods_reach_each_other_and_the_outside(near, far):
    dual.reach(near, far.address)
    dual.reach(near, dual.OUTSIDE)


def test_tools_name_only_the_ipv6_address(near, far):
    node = near.node
    assert_key_is_hidden(far)
    wait_until(lambda: far.address in node.run("cat", "/run/weft/names/table", check=False).stdout,
               30, "the name of the far pod")
    for argv in (("cat", "/run/weft/names/table"), ("weftctl", "pods", "--all"),
                 ("weftctl", "who", "far"), ("weftctl", "trace", "near", "far", "-v")):
        text = node.run(*argv)
        assert far.address in text and key_of(far) not in text, argv
    assert ":".join(near.address.split(":")[:3]) + "::/" in node.weftctl("status")


def test_weftctl_test_passes_on_a_node_and_in_a_pod(near):
    for place in (near.node, near):
        result = place.json("weftctl", "test", "--pods", "-o", "json")
        assert (result["failed"], result["not_tested"]) == (0, 0), result


def test_pod_cannot_use_its_key_as_an_address(near, far):
    near.ip(f"addr add {key_of(near)} dev eth0\nroute add default dev eth0")
    assert traffic.ping(near, far.node.overlay_address(), 1)
    near.ip(f"addr del {key_of(near)}/32 dev eth0")


def test_check_and_doctor_notice_a_lost_address(near, screen):
    near.ip(f"addr del {near.address}/128 dev eth0")
    screen(near.check()[1]["msg"].replace(near.address, "ADDRESS"))
    assert any(near.address in finding["what"] for finding in doctors.troubles(near.node))
    near.ip(f"addr add {near.address} dev eth0 nodad")


@pytest.mark.parametrize("wish", [
    pytest.param({"ips": ["10.32.0.9"]}, id="address"),
    pytest.param({"portMappings": [{**PORT, "hostIP": "127.0.0.1"}]}, id="hostIP")])
def test_wish_for_ipv4_is_refused(odd, wish, screen):
    screen(refusal(odd, asking(**wish)))


def test_pod_without_ipv6_is_refused(odd):
    odd.sysctl("net/ipv6/conf/default/disable_ipv6", 1)
    assert "disable_ipv6" in refusal(odd)


def test_node_without_forwarding_is_not_ready(odd, screen):
    node = odd.node
    node.sysctl(dual.FORWARDING, 0)
    dual.wait_named(node, "forwarding=1")
    assert node.agent.status()["state"] != "ready"
    screen(refusal(odd))
    node.sysctl(dual.FORWARDING, 1)
    node.agent.wait_ready()


def test_pod_gets_the_address_that_it_asks_for(near, odd):
    wanted = str(ipaddress.ip_address(near.address) + 20)
    assert odd.attach(asking(ips=[wanted])).address == wanted


@pytest.mark.parametrize("records", ["with_records", "without_records"])
def test_pod_keeps_its_family_when_the_node_gains_ipv4(cluster, near, far, records, screen):
    node = far.node
    with traffic.Stream(near, far) as stream, traffic.serving([far], PORT["containerPort"]):
        node.agent.kill()
        if records == "without_records":
            node.run("rm", "/run/weft/pods.log")
        node.agent.restart(*("v6,v4" if word == "v6" else word for word in node.agent.options))
        assert_key_is_hidden(far)
        traffic.ask(cluster.outside, dual.card_of(node), PORT["hostPort"])
        stream.assert_no_loss()
    screen(dual.wait_named(node, "1 pod", "IPv4"))


def test_new_pod_has_ipv6_first(near, far):
    both = far.node.pod("both").attach()
    assert both.address == both.address6
    assert both.check() == (0, None)
    dual.reach(near, both.address)
    dual.reach(near.node, key_of(both))


def test_neighbour_is_repaired_with_the_new_mac(near, far):
    near.ip(f"link set eth0 address {MAC}")
    dual.reach(near, far.address)
    near.node.ip(f"neigh replace {near.address} dev {near.host_end} lladdr 02:00:00:00:00:01")
    wait_until(lambda: MAC in near.node.run("ip", "neigh", "show", near.address), 30, "the repair")
