# SPDX-License-Identifier: Apache-2.0
"""Weft on a host that others have set up: with their addresses, routes and sysctls."""

import contextlib
import socket

import pytest

from wefttest import Cluster, traffic
from wefttest.layout import UNOWNED
from wefttest.traffic import Dial, wait_open

pytestmark = pytest.mark.cores(0.25)

WIDER_ROUTE, INSIDE = "route add 10.0.0.0/8 dev eth0", UNOWNED


@pytest.fixture(scope="module")
def pods():
    with Cluster(2, start=False, default_via="eth0") as cluster:
        for node in cluster.nodes:
            node.ip("route add local 169.254.0.0/16 dev lo\n"
                    "route add throw 169.254.1.1 table local")
            node.ip(WIDER_ROUTE)
            node.sysctl("net/ipv4/conf/all/rp_filter", 1)
        cluster.start_agents()
        yield cluster.attach_pods(1)


def test_host_may_have_any_link_local_address(pods):
    wait_open(Dial(*pods))


def test_program_bound_to_the_underlay_passes_a_strict_rp_filter(pods):
    node, pod = pods[0].node, pods[1]
    wait_open(Dial(node, pod))
    with traffic.listen(pod, False, "tcp", 81), traffic.inside(node):
        socket.create_connection((pod.address, 81), 20, (node.address, 0)).close()


def test_wider_route_is_no_conflict(pods):
    for pod in pods:
        pod.node.agent.wait_code("well")


@contextlib.contextmanager
def gateway(node, _):
    node.ip(f"route add 192.0.2.0/24 via {INSIDE}")
    yield
    node.ip("route del 192.0.2.0/24")


@contextlib.contextmanager
def resolver(node, _):
    node.run("install", "-D", "/dev/stdin", "/run/systemd/resolve/resolv.conf",
             stdin=f"nameserver {INSIDE}\n")
    yield
    node.run("rm", "/run/systemd/resolve/resolv.conf")


@contextlib.contextmanager
def ssh_client(node, other):
    with traffic.inside(node):
        server = socket.create_server(("::", 22), family=socket.AF_INET6, dualstack_ipv6=True)
    with traffic.inside(other):
        client = socket.create_connection((node.address, 22), 30, (INSIDE, 0))
    with server, client, server.accept()[0]:
        yield


@pytest.mark.parametrize("role", [gateway, resolver, ssh_client])
def test_new_node_spares_a_host_inside_the_range(role):
    with Cluster(2, start=False) as cluster:
        node, other = cluster.nodes
        node.ip(WIDER_ROUTE)
        other.ip(f"addr add {INSIDE}/32 dev eth0")
        with role(node, other):
            node.start_agent([], init=True)
            assert node.agent.process.wait(30) == 1
        assert INSIDE in node.agent.log_text() and "weft" not in node.run("ip", "link")
        node.agent.start()
        node.agent.wait_ready()
