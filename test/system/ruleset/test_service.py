# SPDX-License-Identifier: Apache-2.0
"""Services as kube-proxy makes them: DNAT on every node, with a mark for what must be masqueraded.

kubeadm's guides set bridge-nf-call-iptables to 1. A bridged pod network then loses the path from a
pod through a ClusterIP to a pod on the same node, so each test runs with both values.
"""

import os

import pytest

from wefttest import Cluster, traffic
from wefttest.services import PORT, TARGET_PORT, Service, add_bridge, service_rules

pytestmark = pytest.mark.cores(0.5)

BYTES = 100_000
BRIDGE_NF = "net/bridge/bridge-nf-call-iptables"


@pytest.fixture(scope="module")
def cluster():
    with Cluster(3) as made:
        yield made


@pytest.fixture(scope="module")
def services(cluster):
    """One for each pod, by the pod's name."""
    pods = cluster.attach_pods(2)
    cluster.wait_connected()
    made = {pod.name: Service(number, pod) for number, pod in enumerate(pods)}
    for node in cluster.nodes:
        node.nft(service_rules(made.values()))
        add_bridge(node)
    with traffic.serving(pods, TARGET_PORT):
        yield made


@pytest.fixture(scope="module", params=[0, 1], ids="bridge-nf={}".format, autouse=True)
def bridge_nf(request, cluster):
    if os.path.exists(f"/proc/sys/{BRIDGE_NF}"):
        for node in cluster.nodes:
            node.sysctl(BRIDGE_NF, request.param)
    elif request.param:
        pytest.skip("br_netfilter is not loaded")


def ask(place, address, port, service):
    """Returns the client that the Service's pod sees."""
    answer = traffic.ask(place, address, port, BYTES)
    assert (answer["name"], answer["echoed"]) == (service.pod.name, BYTES)
    return answer["client"]


@pytest.mark.parametrize("name", ["n1-b", "n2-a", "n3-b"])
def test_cluster_ip_keeps_the_address_of_a_pod(services, name):
    client, service = services["n1-a"].pod, services[name]
    assert ask(client, service.cluster_ip, PORT, service) == client.address


def test_pod_reaches_itself(services):
    service = services["n1-a"]
    ask(service.pod, service.cluster_ip, PORT, service)


@pytest.mark.parametrize("name", ["n1-a", "n2-a", "n3-a"])
def test_nodes_and_node_ports(cluster, services, name):
    (n1, n2, _), service = cluster.nodes, services[name]
    ask(n1, service.cluster_ip, PORT, service)
    for client, entry in ((n2, n1), (n1, n1), (n1.pods["n1-a"], n2)):
        ask(client, entry.address, service.node_port, service)
