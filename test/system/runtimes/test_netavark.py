# SPDX-License-Identifier: Apache-2.0
"""The podman of Debian 13 with Weft's plugin on two nodes: the guide, options, policies, refusals,
and the agent killed."""

import ipaddress
import json

import pytest

from wefttest import wait_until
from wefttest.layout import RANGE
from wefttest.runtimes import engine, judge, plugins, releases
from wefttest.runtimes.consistency import RuntimePod, assert_consistent
from wefttest.runtimes.plugins import (
    SERVER,
    assert_host_port,
    assert_refused,
    fetch,
    shell,
    type_guide,
    wait_resolves,
)

pytestmark = [pytest.mark.slow, pytest.mark.story]

MAC = "02:11:22:33:44:55"
ASK_WEB = "podman run --rm --network weft:label.app=friend busybox wget -qO- http://web/hostname"


def inspect(node, name, ports=()):
    found, = json.loads(shell(node, f"podman inspect {name}"))
    network, = found["NetworkSettings"]["Networks"].values()
    pod = RuntimePod(node, found["NetworkSettings"]["SandboxKey"], name, found["Id"],
                     network["IPAddress"], ports)
    pod.host_name = found["Config"]["Hostname"]
    assert network["MacAddress"] == pod.mac
    return pod


def run(node, name, options):
    shell(node, f"podman run -d --name {name} {options} {SERVER}")
    return inspect(node, name)


@pytest.fixture(scope="module")
def cluster():
    with plugins.PluginCluster("trixie", ["--families", "v4,v6"]) as made:
        for node in made.nodes:
            shell(node, plugins.PODMAN_SETUP)
            type_guide(node, "podman network create")
            shell(node, "podman network create -d weft weft")
        yield made


@pytest.fixture(scope="module")
def web(cluster):
    run(cluster.nodes[0], "web", "--network weft -p 8080:80")
    return inspect(cluster.nodes[0], "web", [(8080, "tcp")])


@pytest.fixture(scope="module")
def friend(cluster):
    """A container on n2, which has a label and the alias web."""
    return run(cluster.nodes[1], "friend", "--network weft:label.app=friend,alias=web")


def test_commands_of_the_guide(cluster, web):
    wait_resolves(cluster.nodes, "web.weft", [web])
    assert shell(cluster.nodes[1], ASK_WEB) == web.host_name
    assert_host_port(cluster, web.node, 8080, web.host_name)


@pytest.mark.parametrize("option", [
    "--subnet 10.9.0.0/24", "--ipv6", "--ipam-driver dhcp", "--interface-name br0",
    "--route 10.9.0.0/24,10.9.1.1", "--dns 10.9.0.1", "-o mtu=9"])
def test_option_of_a_network_is_refused_by_name(cluster, option):
    name = "mtu" if "mtu" in option else option.split()[0]
    assert_refused(cluster.nodes[0], f"podman network create -d weft {option} x", f"support {name}")


@pytest.mark.parametrize("option, reason", [
    (":a=b", "support a"), (":label.a=/", "label.a"), (" --ip 172.16.0.9", RANGE)])
def test_option_of_a_container_is_refused(cluster, option, reason):
    assert_refused(cluster.nodes[0], f"podman run --rm --network weft{option} {SERVER}", reason)


def test_address_mac_and_ports_survive_a_reload_and_a_second_network(cluster, web):
    n1, n2 = cluster.nodes
    address = str(ipaddress.ip_address(web.address) + 30)
    fixed = run(n1, "fixed",
                f"--network weft --ip {address} --mac-address {MAC} -p 9079-9080:79-80")
    assert (fixed.address, fixed.mac) == (address, MAC)
    for command in ("reload fixed", "connect podman fixed"):
        shell(n1, f"podman network {command}")
        assert_host_port(cluster, n1, 9080, fixed.host_name)
    assert shell(n2, "podman run --rm --network weft busybox wget -qO- fixed/hostname") == (
        fixed.host_name)
    shell(n1, "podman rm -f -t 0 fixed")
    wait_resolves(cluster.nodes, "fixed.weft", [])
    assert_consistent(n1, [web])


def test_container_keeps_its_address_and_sees_a_subnet(cluster, web):
    before = run(web.node, "again", "--network weft --stop-timeout 0")
    shell(web.node, "podman restart again; podman rm -f again")
    after = run(web.node, "again", "--network weft --stop-timeout 0")
    assert after.address == before.address
    assert f"{after.address}/12" in after.run("ip", "addr")
    assert RANGE in judge.local_networks(after)
    shell(web.node, "podman rm -f again")


def test_container_on_two_networks_has_its_host_port(cluster, web):
    n2 = cluster.nodes[1]
    db = run(n2, "db", "--network shop")
    shell(n2, f"podman run -d --name two -h two --network shop,weft -p 8081:80 {SERVER}")
    assert_host_port(cluster, n2, 8081, "two")
    for pod in (db, web):
        assert shell(n2, f"podman exec two wget -qO- {pod.name}/hostname") == pod.host_name
    assert fetch(db, web.address) == ""
    shell(n2, "podman rm -f -t 0 two db")


def test_aliases_and_policies(cluster, web, friend):
    other = run(friend.node, "other", "--network weft")
    wait_resolves(cluster.nodes, "web.weft", [web, friend])
    wait_resolves(cluster.nodes, "other.weft", [other])
    said = shell(other.node, "podman exec other nslookup web.weft")
    assert web.address in said and friend.address in said
    plugins.load_policy(web.node)
    assert [fetch(pod, web.address) for pod in (friend, other)] == [web.host_name, ""]


def test_without_the_agent_containers_can_end_but_not_start(web):
    node = web.node
    node.agent.kill()
    shell(node, "podman rm -f -t 0 web")
    assert_refused(node, f"podman run --rm --network weft {SERVER}", engine.AGENT_IS_AWAY)
    node.agent.start()
    assert_consistent(node, [])


def test_node_without_ipv4_reaches_a_container_by_name(cluster, friend):
    node = cluster.nodes[0]
    node.agent.restart(*("v6" if word == "v4,v6" else word for word in node.agent.options))
    wait_until(lambda: not plugins.resolve(node, "web.weft"), 60, "names without IPv4")
    assert shell(node, ASK_WEB) == friend.host_name


def test_rootless_podman_is_refused(cluster):
    """The cache may lie in root's home, so an open directory is mounted over that."""
    cache = releases.directory("trixie")
    assert_refused(cluster.nodes[0], f"""mount --bind {cache} /mnt; mount -t tmpfs open /root
        mkdir -p {cache}; mount --bind /mnt {cache}; install -d -o nobody /tmp/user; cd /tmp/user
        HOME=$PWD XDG_RUNTIME_DIR=$PWD setpriv --reuid=nobody --regid=nogroup --clear-groups \
            podman network create -d weft x""", "rootless podman")
