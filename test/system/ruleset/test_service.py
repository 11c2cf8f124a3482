# SPDX-License-Identifier: Apache-2.0
"""Services as kube-proxy makes them: DNAT with a mark for what must be masqueraded, in nft, on
every node, with bridge-nf-call-iptables 0 and 1 (kubeadm's guides set it to 1, and a bridged pod
network then loses pod -> ClusterIP -> pod on the same node)."""

import os

import pytest

from wefttest import Cluster, Skip, step, traffic
from wefttest.shared.ruleset_service import PORT, TARGET_PORT, Service, add_bridge, rules

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

BYTES = 100_000
BRIDGE_NF = "net/bridge/bridge-nf-call-iptables"


def check_answer(place, address, port, pod, client=None):
    answer = traffic.ask(place, address, port, BYTES)
    assert (answer["name"], answer["echoed"]) == (pod.name, BYTES), (
        f"{place.name} -> {address}:{port}")
    if client:
        assert answer["client"] == client, f"who asked, as {pod.name} sees it"


def check_paths(cluster, services):
    n1, n2, _ = cluster.nodes
    by_pod = {service.pod.name: service for service in services}
    asker = n1.pods["n1-a"]
    for name in ("n1-b", "n2-a", "n3-b"):
        service = by_pod[name]
        check_answer(asker, service.cluster_ip, PORT, service.pod, client=asker.address)
    check_answer(asker, by_pod["n1-a"].cluster_ip, PORT, asker)
    for name in ("n1-a", "n2-a", "n3-a"):
        service = by_pod[name]
        check_answer(n1, service.cluster_ip, PORT, service.pod)
        check_answer(n2, n1.address, service.node_port, service.pod)
        check_answer(n1, n1.address, service.node_port, service.pod)
        check_answer(asker, n2.address, service.node_port, service.pod)


def test_service():
    bridge_nf = os.path.exists(f"/proc/sys/{BRIDGE_NF}")
    with Cluster(3) as cluster:
        pods = cluster.attach_pods(2)
        cluster.wait_connected()
        servers = [traffic.start_server(pod, "tcp", pod.name, TARGET_PORT) for pod in pods]
        services = [Service(number, pod) for number, pod in enumerate(pods)]
        for node in cluster.nodes:
            node.nft(rules(services))
            add_bridge(node)
        step("services on every node")
        for value in (0, 1) if bridge_nf else (None,):
            for node in cluster.nodes if bridge_nf else ():
                node.sysctl(BRIDGE_NF, value)
                assert node.sysctl(BRIDGE_NF) == str(value), BRIDGE_NF
            check_paths(cluster, services)
            step(f"bridge-nf-call-iptables={value}: same node, other node, hairpin, node, NodePort")
        for server in servers:
            traffic.stop(server)
    if not bridge_nf:
        raise Skip("br_netfilter is not loaded: everything passed without it, and could not be "
                   "run with bridge-nf-call-iptables=1")
