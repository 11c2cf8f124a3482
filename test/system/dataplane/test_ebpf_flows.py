# SPDX-License-Identifier: Apache-2.0
"""The eBPF programs share flows with the kernel, behind rules like kube-proxy's. No answer to a
translated flow bypasses the kernel, and a flow survives each way from the programs to conntrack."""

import socket
import struct

import pytest

from wefttest import NotYet, ebpf, ebpf_flows, traffic, wait_until
from wefttest.agent import stopped
from wefttest.dual import DualCluster, key_of
from wefttest.ebpf import WAIT_S, Loader, Pair, wait_open
from wefttest.ebpf_flows import (
    check_first_packet,
    check_services,
    close,
    connect,
    counted,
    dials,
    echo,
    never,
    services,
)
from wefttest.policies import load_policies, policy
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
        with DualCluster(2, ebpf.FLAGS) as cluster:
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
            pair.echo(1, b"native")
            assert [len(sent) for sent in ebpf.drain(wire) if sent.endswith(b"native")] == [34, 34]
        check_first_packet(nodes, client, near, far, "on native routes")
        check_services(nodes, client, near, far)

    def test_stranger_on_the_link_does_not_pass(self, scene):
        cluster, client, far = scene.cluster, scene.client, scene.far
        mac = bytes.fromhex(far.node.json("ip", "-j", "link", "show", "eth0")[0]["address"]
                            .replace(":", ""))
        with Pair(client, far) as pair, ebpf.tap(cluster.router) as stranger:
            pair.assert_stops(
                lambda: stranger.sendto(pair.packet(b"forged"), ("eth0", 0x800, 0, 0, mac)),
                "a stranger on the link")

    def test_full_table_loses_no_flow_and_empties(self, scene):
        nodes, (client, near, far) = scene.nodes, scene.pods
        old = [connect(dial) for dial in dials(client, far) + services(client, far)]
        with traffic.new_socket(client, False, socket.SOCK_RAW, socket.IPPROTO_TCP) as raw:
            for ports in range(250_000):  # Nobody answers these SYNs, since they lack a checksum.
                raw.sendto(struct.pack("!I8xBB6x", ports, 0x50, 2), (near.address, 0))
        full = ebpf.metric(client.node, "weft_ebpf_fallbacks_total")[0]
        assert full > 100_000, f"only {full} packets have found the table full"
        with never(nodes, "invalid", "with a full table"):
            new = [connect(dial) for dial in dials(client, near, far) + services(client, far)]
            echo(*old, *new)
            close(*old, *new)

        def has_room():
            before = counted(nodes, "slow")
            close(*(connect(dials(client, near)[0]) for _ in range(20)))
            return counted(nodes, "slow") == before or NotYet("the table is full")
        with stopped(client.node.agent):
            wait_until(has_room, 60, "flows ageing without the agent", poll_s=1)


def test_flow_to_an_ended_pod_is_not_handed_over(cluster):
    """Only a node with an isolated pod learns of a remote pod's end."""
    nodes = cluster.nodes

    def purged():
        return not any(f"dst={address} " in line and line.split()[2] == "udp"
                       for line in nodes[0].run("cat", "/proc/net/nf_conntrack").splitlines())
    for node in nodes:
        Loader(node).start()
    client = nodes[0].add_pod("client")
    isolated, old = nodes[0].add_pod("isolated", app="isolated"), nodes[1].add_pod("old")
    address = old.address
    load_policies(nodes, [policy("some", {"app": "isolated"}, [])])
    wait_open(client, old)
    with Pair(client, old) as pair, Pair(isolated, old) as in_conntrack:
        pair.warm()
        in_conntrack.echo()
        old.detach()
        wait_until(purged, WAIT_S, "the purge")
        load_policies(nodes, [policy("all", {}, [])])
        traffic.assert_verdicts([], [Dial(isolated, client)], "with a policy for all pods")
        assert purged(), "conntrack has got a flow to an address that is free again"


@pytest.mark.parametrize("cluster", [("--families", "v6", "--fast-path=ebpf")], indirect=True)
def test_pod_with_ipv6_alone_cannot_use_its_key(cluster):
    pods = [node.pod("six").attach() for node in cluster.nodes]
    for node in cluster.nodes:
        Loader(node).start()
    ebpf.wait_carried(cluster.nodes, lambda: ebpf.transfer(*pods, bytes(1 << 20), True), "of IPv6")
    for pod in pods:
        mac = pod.node.json("ip", "-j", "link", "show", pod.host_end)[0]["address"]
        pod.ip(f"addr add {key_of(pod)} dev eth0\n"
               f"route add default via 169.254.1.1 dev eth0 onlink\n"
               f"neigh replace 169.254.1.1 dev eth0 lladdr {mac}")
    traffic.assert_verdicts([], [Dial(*pods, "udp/99", key_of(pods[1]))], "IPv4 with IPv6 alone")
