# SPDX-License-Identifier: Apache-2.0
"""From the real flannel to Weft on a cluster of kubeadm, with the commands of the page as they
stand. One node also goes back. Until the reboots no request through a Service may fail."""

import os
import re
from ipaddress import ip_address, ip_network

import pytest

from wefttest import SOURCE, Skip, step
from wefttest.kube import cache, kubetest, networks, operating, pods, shop, weft
from wefttest.kube.components import POD_RANGE
from wefttest.kube.kubeadm import Kubeadm
from wefttest.layout import RANGE
from wefttest.shared.kube_kubeadm import check_services
from wefttest.shared.kube_migrate import NODE_PORT, WORKLOADS, check_workloads, type_in
from wefttest.weave.migration import Load

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(1200)]

FLANNEL = os.path.join(cache.HERE, "manifests", "flannel.yaml")
with open(os.path.join(SOURCE, "docs", "migrate", "flannel.md"), encoding="utf-8") as page:
    INSTALL, SWITCH, MOVE, REMOVE = re.findall(r"^```\n(.*?)^```", page.read(), re.M | re.S)


def type_block(cluster, block):
    type_in(cluster, f"set -e\n{block}", SOURCE)


def install_flannel(cluster):
    networks.load(cluster, os.path.join(cache.peers(), "flannel.tar"))
    for node in cluster.nodes:
        networks.give_bridge(node)
    cluster.join(cluster.node("n2"))
    cluster.kubectl("taint", "node", "n1", f"{weft.CONTROL_PLANE}-")
    networks.apply(cluster, FLANNEL)


def move(cluster, node, loads, pod_range):
    loads.pop(node.name).end()
    type_block(cluster, MOVE.replace("NODE", node.name))
    check_workloads(cluster, loads)
    everyone = pods.places(cluster, "default")
    for pod in (pod for pod in everyone if pod.machine is node):
        assert ip_address(pod.address) in ip_network(pod_range), f"{pod.name} has {pod.address}"
        for other in everyone:
            pods.http(pod, f"{other.address}:8080/hostname")
            pods.http(other, f"{pod.address}:8080/hostname")
    step(f"the pods of {node.name} are in {pod_range}; {Load.total} requests so far")


def remove_flannel(cluster):
    for node in list(cluster.nodes):
        cluster.kubectl("drain", node.name, "--ignore-daemonsets", seconds=300)
        node.run("sh", "-ec", "reboot() { :; }\n" + REMOVE)
        cluster.reboot(node)
        cluster.kubectl("uncordon", node.name)
        assert "flannel" not in node.run("sh", "-c", "ip link; iptables-save").lower(), (
            f"flannel is still on {node.name}")
        step(f"{node.name} has rebooted")
    operating.wait_says(cluster, ("status",), "^all is well on 2 nodes")


def run_steps():
    if reason := cache.missing_peers():
        raise Skip(reason)
    with kubetest.told(Kubeadm("1.34.3", POD_RANGE)) as cluster:
        n1, n2 = cluster.nodes
        weft.load_image(cluster)
        install_flannel(cluster)
        shop.apply(cluster, *WORKLOADS)
        loads = {}
        check_workloads(cluster, loads)
        loads["outside"] = Load(cluster.outside, n1.address, NODE_PORT)
        type_block(cluster, INSTALL + SWITCH)
        move(cluster, n2, loads, RANGE)
        cluster.kubectl("apply", "-f", FLANNEL)
        move(cluster, n2, loads, POD_RANGE)
        type_block(cluster, SWITCH)
        for node in (n2, n1):
            move(cluster, node, loads, RANGE)
        cluster.kubectl("delete", "-f", FLANNEL)
        check_workloads(cluster, loads)
        while loads:
            loads.popitem()[1].end()
        step(f"flannel is deleted: {Load.total} requests, none failed")
        remove_flannel(cluster)
        check_services(cluster, RANGE)
        check_workloads(cluster, loads)
        for load in loads.values():
            load.end()


def test_flannel():
    kubetest.main(run_steps)
