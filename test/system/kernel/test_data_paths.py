# SPDX-License-Identifier: Apache-2.0
"""Packets between the pods of two nodes take eBPF, and then WireGuard. The gate tests those that
this kernel has. `test/run --ci` tests both, if need be in one guest."""

import pytest

from wefttest import Cluster, ebpf
from wefttest.ebpf import Pair
from wefttest.routes import wait_device
from wefttest.vm import guest

pytestmark = [pytest.mark.story, pytest.mark.cores(0.25)]

FEATURES = ("ebpf", "wireguard")


class SmallCluster(Cluster):
    """Without the second card, whose NAT would take QEMU seconds to set up."""

    def make_nat(self, node):
        pass

    def plug_node(self, node):
        self.underlay.ip(f"link add {node.name} up master lan type veth peer name eth0 "
                         f"netns {node.holder.pid}")
        node.ip(f"addr add {node.address}/24 dev eth0\nlink set eth0 up")


@pytest.fixture(scope="module", params=[
    "this-kernel",
    pytest.param("all-features", marks=[pytest.mark.ci, pytest.mark.kernel(*FEATURES)])])
def flow():
    """Between two nodes that would use eBPF, but on which weft-fast does not run yet."""
    with SmallCluster(2, wants=["weft-dns"]) as cluster:
        pods = cluster.attach_pods(1)
        cluster.wait_connected()
        with Pair(*pods) as pair:
            yield pair


def skip_without(feature):
    if not guest.host_has(feature):
        pytest.skip(f"this kernel lacks {feature}; `test/run --ci` tests it on a guest kernel")


def assert_probes_pass(flow):
    """A fast path that took the TCP probe past the mirror's rules would break it."""
    flow.nodes[0].weftctl("test", flow.nodes[1].name)


def test_ebpf_carries_new_flows_and_the_old_one(flow):
    skip_without("ebpf")
    ebpf.skip_unless_built()
    ebpf.assert_carries_none(flow.nodes, flow.echo, "without weft-fast")
    for loader in [node.agent.fast.start() for node in flow.nodes]:
        loader.wait_attached()
    ebpf.wait_open(*flow.pods)
    flow.warm()
    assert_probes_pass(flow)


def test_wireguard_leaves_no_packet_readable(flow):
    def frames_of_echoes():
        with ebpf.tap(pair.nodes[0]) as wire:
            pair.echo(20, b"readable")
            return list(ebpf.drain(wire))
    skip_without("wireguard")
    with Pair(*flow.pods) as pair:
        assert sum(b"readable" in frame for frame in frames_of_echoes()) == 40
        agent = pair.nodes[1].agent
        agent.restart(*agent.options, "--encrypt=all")
        wait_device(*pair.pods, "weft-wg")
        frames = frames_of_echoes()
    assert [frame for frame in frames if b"readable" in frame] == []
    # Behind IP and UDP, WireGuard's messages with data begin with their type, 4.
    assert sum(frame[28:32] == b"\4\0\0\0" for frame in frames) >= 40
