# SPDX-License-Identifier: Apache-2.0
"""Multus' thin plugin attaches Weft as a second network, beside Debian's ptp and beside Weft. There
is no API server: the networks are `delegates` of its configuration, and cnitool is the runtime."""

import json

import pytest

from wefttest import layout, step, traffic
from wefttest.runtimes import books, engine, parts
from wefttest.shared.pod_second import address_of, be_strict, way_to

pytestmark = [pytest.mark.root, pytest.mark.slow]

STORAGE = {"cniVersion": "1.0.0", "name": "storage", "type": "weft", "defaultRoute": False}
PTP = {"cniVersion": "1.0.0", "name": "first", "type": "ptp",
       "ipam": {"type": "host-local", "subnet": "172.30.0.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}
ELSEWHERE, MAC = "203.0.113.1", "02:11:22:33:44:55"


def configure(node, *delegates):
    engine.write(node, f"{engine.CONF_DIR}/00-multus.conf", json.dumps(
        {"cniVersion": "1.0.0", "name": "multus", "type": "multus", "delegates": delegates,
         "binDir": engine.BIN_DIR, "capabilities": {"portMappings": True}}))


def cnitool(verb, pod, asked=None, **options):
    return pod.node.run("cnitool", verb, "multus", pod.path, **options, env={
        "NETCONFPATH": engine.CONF_DIR, "CNI_PATH": f"{engine.BIN_DIR}:{layout.TOOLS}",
        "CAP_ARGS": json.dumps(asked or {}),
        "CNI_ARGS": f"IgnoreUnknown=1;K8S_POD_NAMESPACE=rig;K8S_POD_NAME={pod.name}"})


def records(node):
    return {r["ifname"]: r for r in node.agent.status("pods")["pods"]}


def must_work(pod, far, names):
    have = records(pod.node)
    assert ({name: r["ip"] for name, r in have.items()} ==
            {name: address_of(pod, name) for name in names}), "the records"
    traffic.assert_all_answer([(pod, far.address, far.name),
                           *((far, r["ip"], name) for name, r in have.items())])
    assert (way_to(pod, ELSEWHERE), way_to(pod, far.address)) == ("eth0", names[0]), "the ways"
    cnitool("check", pod)


def remove(pod):
    for _ in range(2):
        cnitool("del", pod)
    assert [link["ifname"] for link in pod.json("ip", "-j", "link", "show")
            if link["ifname"].startswith(("eth", "net"))] == [], "the pod's links"
    books.must_agree(pod.node, [])


def beside_another(node, far):
    pod = node.pod("beside-ptp")
    be_strict(pod)
    configure(node, PTP, {**STORAGE, "args": {"cni": {"mac": MAC}}})
    result = json.loads(cnitool("add", pod))
    assert result["ips"][0]["address"].startswith("172.30."), f"the runtime gets {result}"
    must_work(pod, far, ["net1"])
    assert pod.link("net1")["address"] == MAC, "the MAC"
    pod.ip("link set net1 down")
    done = cnitool("check", pod, check=False)
    assert "net1 of the pod has its link down" in done.stderr, f"CHECK says: {done.stderr}"
    remove(pod)


def beside_weft(node, far):
    pod = node.pod("beside-weft")
    be_strict(pod)
    configure(node, json.loads(engine.read(node, engine.CONFLIST)), STORAGE,
              {**STORAGE, "name": "backup"})
    cnitool("add", pod, {"portMappings": [{"hostPort": 8080, "containerPort": 80,
                                           "protocol": "tcp"}]})
    must_work(pod, far, ["eth0", "net1", "net2"])
    assert [name for name, r in records(node).items() if r["host_ports"]] == ["eth0"], (
        "interfaces with the hostPort")
    collect = {**STORAGE, "cniVersion": "1.1.0", "name": "backup", "cni.dev/valid-attachments": []}
    assert pod.cni("GC", collect) == (0, None), "GC"
    assert sorted(records(node)) == ["eth0", "net1"], "interfaces after the GC of one network"
    remove(pod)


def refused_network(node, _):
    pod = node.pod("refused")
    configure(node, PTP, STORAGE, {**STORAGE, "name": "own", "ipam": {"subnet": "10.9.0.0/16"}})
    done = cnitool("add", pod, check=False)
    assert done.returncode and "ipam.subnet" in done.stderr, f"ADD says: {done.stderr}"
    books.must_agree(node, [])
    remove(pod)


def test_multus():
    programs = [parts.built(part) for part in ("cnitool", "multus")]
    with engine.Installed(2) as cluster:
        for directory in programs:
            cluster.install(directory)
        cluster.nodes[0].sysctl("net/ipv4/ip_forward", 1)  # ptp cannot write it on a rig node
        far = cluster.nodes[1].pod("far").attach()
        for part in (beside_another, beside_weft, refused_network):
            part(cluster.nodes[0], far)
            step(part.__name__.replace("_", " "))
