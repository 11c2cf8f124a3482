# SPDX-License-Identifier: Apache-2.0
"""The eBPF programs share flows with the kernel, behind rules like kube-proxy's. The kernel judges
each flow, and can take it back at any moment."""

import socket

import pytest

from wefttest import ebpf, ebpf_flows, traffic, wait_until
from wefttest.dual import DualCluster, key_of
from wefttest.ebpf import WAIT_S, Pair, wait_open
from wefttest.ebpf_flows import (
    abort,
    carriable,
    check_services,
    check_short_connections,
    close,
    connect,
    flood,
    never,
    services,
    wait_bypassing,
)
from wefttest.policies import load_policies, pods, policy, rule
from wefttest.routes import wait_device
from wefttest.traffic import Dial

pytestmark = [pytest.mark.slow, pytest.mark.cores(0.5)]


@pytest.fixture(scope="module", autouse=True)
def built():
    ebpf.skip_unless_built()


@pytest.fixture
def cluster(request):
    with DualCluster(2, getattr(request, "param", ebpf.FLAGS)) as made:
        yield made


@pytest.mark.story
class TestSharedFlows:
    @pytest.fixture(scope="class")
    def scene(self):
        with DualCluster(2, ebpf.FLAGS, wants=["weft-dns"]) as cluster:
            yield ebpf_flows.prepare(cluster)

    @pytest.mark.parametrize("name", ebpf_flows.STEPS)
    def test_in_the_tunnel(self, scene, name):
        ebpf_flows.STEPS[name](scene)

    def test_native_routes(self, scene):
        nodes, (client, near, far) = scene.nodes, scene.pods
        for node in nodes:
            node.agent.restart(*node.agent.options, "--native-routing=auto")
        for ends in ((client, far), (far, client)):
            wait_device(*ends, "eth0", 60)
        wait_open(client, near, far)
        with Pair(client, far) as pair, ebpf.tap(far.node) as wire:
            pair.warm().echo(1, b"native")
            assert [len(sent) for sent in ebpf.drain(wire) if sent.endswith(b"native")] == [34, 34]
        check_short_connections(nodes, client, near, far, "on native routes")
        check_services(nodes, client, near, far)

    def test_stranger_on_the_link_does_not_pass(self, scene):
        cluster, client, far = scene.cluster, scene.client, scene.far
        mac = bytes.fromhex(far.node.json("ip", "-j", "link", "show", "eth0")[0]["address"]
                            .replace(":", ""))
        with Pair(client, far) as pair, ebpf.tap(cluster.router) as stranger:
            pair.assert_stops(
                lambda: stranger.sendto(pair.packet(b"forged"), ("eth0", 0x800, 0, 0, mac)),
                "a stranger on the link")

    def test_reset_is_valid_after_three_gibibytes(self, scene):
        flow, chunk = connect(services(scene.client, scene.far)[0]), bytes(1 << 16)
        for _ in range(3 << 14):
            flow[0].sendall(chunk)
            missing = len(chunk)
            while missing:
                missing -= len(flow[1].recv(missing))
        with never(scene.nodes, "invalid", "at the end"):
            abort(flow)

    def test_flows_outlive_a_flood_that_displaces_their_entries(self, scene):
        old = [connect(dial) for dial in carriable(*scene.pods)]
        wait_bypassing(scene.nodes, *old)
        with never(scene.nodes, "invalid", "after a flood"):
            flood(*scene.pods[:2], 100_000, 1)
            new = [connect(dial) for dial in carriable(*scene.pods)]
            wait_bypassing(scene.nodes, *old, *new)
            close(*old, *new)


def test_flow_ends_when_its_client_leaves_the_policy(cluster):
    """The server's rules stay, and only a set changes."""
    n1, n2 = nodes = cluster.nodes
    load_policies(nodes, [policy("db", {"app": "db"}, [rule([pods(app="web")])])])
    client, server = n1.add_pod("client", app="web"), n2.add_pod("server", app="db")
    wait_open(client, server)
    with Pair(client, server) as pair, traffic.new_socket(n1, False, socket.SOCK_DGRAM) as member:
        def is_refused():
            traffic.as_tunnel(member).sendto(packet, (n2.address, 6785))
            return not list(ebpf.drain(pair.server))
        packet = pair.warm().tunnel_packet(b"late")
        assert not is_refused(), "is this test blind?"
        client.detach()
        wait_until(is_refused, WAIT_S, "the end of the flow")


@pytest.mark.parametrize("cluster", [("--families", "v6")], indirect=True)
def test_pod_with_ipv6_alone_cannot_use_its_key(cluster):
    sixes = [node.pod("six").attach() for node in cluster.nodes]
    data = bytes(1 << 20)
    ebpf.wait_carried(cluster.nodes, lambda: ebpf.transfer(*sixes, data, True), "of IPv6")
    for pod in sixes:
        mac = pod.node.json("ip", "-j", "link", "show", pod.host_end)[0]["address"]
        pod.ip(f"addr add {key_of(pod)} dev eth0\n"
               f"route add default via 169.254.1.1 dev eth0 onlink\n"
               f"neigh replace 169.254.1.1 dev eth0 lladdr {mac}")
    traffic.assert_verdicts([], [Dial(*sixes, "udp/99", key_of(sixes[1]))], "IPv4 with IPv6 alone")
