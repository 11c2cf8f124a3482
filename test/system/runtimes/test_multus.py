# SPDX-License-Identifier: Apache-2.0
"""Multus' thin plugin attaches Weft as a second network, beside Debian's ptp and beside Weft. There
is no API server: the networks are `delegates` of its configuration, and cnitool is the runtime."""

import json

import pytest

from wefttest import layout, traffic
from wefttest.runtimes import engine, parts
from wefttest.runtimes.consistency import assert_consistent

pytestmark = [pytest.mark.slow, pytest.mark.cores(0.5)]

STORAGE = {"cniVersion": "1.0.0", "name": "storage", "type": "weft", "defaultRoute": False}
PTP = {"cniVersion": "1.0.0", "name": "first", "type": "ptp",
       "ipam": {"type": "host-local", "subnet": "172.30.0.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}
ELSEWHERE, MAC = "203.0.113.1", "02:11:22:33:44:55"


@pytest.fixture(scope="module")
def cluster():
    with engine.CniCluster(2, programs=[parts.built("cnitool"), parts.built("multus")]) as made:
        made.nodes[0].sysctl("net/ipv4/ip_forward", 1)  # ptp cannot write it on such a node
        yield made


@pytest.fixture(scope="module")
def far(cluster):
    return cluster.nodes[1].pod("far").attach()


@pytest.fixture
def pod(cluster):
    """A namespace on n1. In the end DEL must remove all its interfaces, and can be repeated."""
    made = cluster.nodes[0].pod("multus")
    made.use_strict_rp_filter()
    yield made
    for _ in range(2):
        cnitool("del", made)
    assert [link["ifname"] for link in made.json("ip", "-j", "link", "show")
            if link["ifname"].startswith(("eth", "net"))] == []
    assert_consistent(made.node, [])
    made.remove_netns()


def configure(node, *delegates):
    engine.write(node, f"{engine.CONF_DIR}/00-multus.conf", json.dumps(
        {"cniVersion": "1.0.0", "name": "multus", "type": "multus", "delegates": delegates,
         "binDir": engine.BIN_DIR, "capabilities": {"portMappings": True}}))


def cnitool(verb, pod, capabilities=None, **options):
    return pod.node.run("cnitool", verb, "multus", pod.path, **options, env={
        "NETCONFPATH": engine.CONF_DIR, "CNI_PATH": f"{engine.BIN_DIR}:{layout.TOOLS}",
        "CAP_ARGS": json.dumps(capabilities or {}),
        "CNI_ARGS": f"IgnoreUnknown=1;K8S_POD_NAMESPACE=rig;K8S_POD_NAME={pod.name}"})


def records(node):
    return {r["ifname"]: r for r in node.agent.status("pods")["pods"]}


def assert_works(pod, far, interfaces):
    """`interfaces`: those of Weft. The first has the route to the range."""
    addresses = {name: record["ip"] for name, record in records(pod.node).items()}
    assert addresses == {name: pod.address_of(name) for name in interfaces}
    traffic.assert_all_answer([(pod, far.address, far.name),
                               *((far, address, name) for name, address in addresses.items())])
    assert (pod.interface_to(ELSEWHERE), pod.interface_to(far.address)) == ("eth0", interfaces[0])
    cnitool("check", pod)


def test_beside_another_network(pod, far):
    configure(pod.node, PTP, {**STORAGE, "args": {"cni": {"mac": MAC}}})
    assert json.loads(cnitool("add", pod))["ips"][0]["address"].startswith("172.30.")
    assert_works(pod, far, ["net1"])
    assert pod.link("net1")["address"] == MAC
    pod.ip("link set net1 down")
    engine.assert_fails(cnitool("check", pod, check=False), "net1", "down")


def test_beside_weft(pod, far):
    node = pod.node
    configure(node, json.loads(engine.read(node, engine.CONFLIST)), STORAGE,
              {**STORAGE, "name": "backup"})
    cnitool("add", pod, {"portMappings": [{"hostPort": 8080, "containerPort": 80,
                                           "protocol": "tcp"}]})
    assert_works(pod, far, ["eth0", "net1", "net2"])
    assert [name for name, record in records(node).items() if record["host_ports"]] == ["eth0"]
    collect = {**STORAGE, "cniVersion": "1.1.0", "name": "backup", "cni.dev/valid-attachments": []}
    assert pod.cni("GC", collect) == (0, None)
    assert sorted(records(node)) == ["eth0", "net1"]


def test_refused_network_leaves_nothing_of_the_others(pod):
    configure(pod.node, PTP, STORAGE, {**STORAGE, "name": "own", "ipam": {"subnet": "10.9.0.0/16"}})
    engine.assert_fails(cnitool("add", pod, check=False), "ipam.subnet")
    assert_consistent(pod.node, [])
