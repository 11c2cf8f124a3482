# SPDX-License-Identifier: Apache-2.0
"""Relays on an IPv6 underlay, beside native routes and eBPF, and where paths are sampled."""

import pytest

from wefttest import Cluster, dual, ebpf, traffic, wait_until
from wefttest.policies import assert_ruleset_parses
from wefttest.relays import both, cut, under_stream, wait_relays
from wefttest.routes import wait_device
from wefttest.verdicts import path_of, wait_whole

pytestmark = [pytest.mark.slow, pytest.mark.unsanitized, pytest.mark.cores(0.5)]


@pytest.mark.parametrize("options", [{"ipv6_lan": True}, {"flags": ["--native-routing=auto"]}],
                         ids=["ipv6_underlay", "native_routes"])
def test_cut_and_return(options):
    with Cluster(3, **options) as cluster:
        n1, n2, n3 = cluster.nodes
        a, b = n1.pod("from").attach(), n2.pod("to").attach()
        if "flags" in options:
            wait_device(a, b, "eth0", 90)
        wait_whole(cluster.nodes)
        under_stream(a, b, "a cut", lambda: cut(cluster, *both(n1, n2)))
        traffic.wait_open(traffic.Dial(a, b), traffic.Dial(b, a))
        assert_ruleset_parses(n3)
        under_stream(a, b, "the return",
                     lambda: (cut(cluster), wait_relays(n1, n2, False)), lossless=True)


@pytest.fixture
def with_ebpf():
    ebpf.skip_unless_built()
    with Cluster(3, ebpf.FLAGS) as made:
        yield made


def test_cut_under_ebpf(with_ebpf):
    n1, n2, _ = with_ebpf.nodes
    a, b = n1.pod("from").attach(), n2.pod("to").attach()
    for node in with_ebpf.nodes:
        node.nft(ebpf.PROXY)
    wait_whole(with_ebpf.nodes)
    for directions in (both(n1, n2), [(n2, n1)]):
        ebpf.wait_open(a, b)
        with ebpf.Pair(a, b) as running:
            running.warm()
            cut(with_ebpf, *directions)
            wait_relays(n1, n2, True)
            traffic.wait_open(traffic.Dial(a, b), traffic.Dial(b, a))
            running.warm("through the relay")
        ebpf.transfer(a, b, bytes(1 << 20))
        under_stream(a, b, "eBPF: the return",
                     lambda: (cut(with_ebpf), wait_relays(n1, n2, False)), lossless=True)


@pytest.fixture(scope="module")
def sampled():
    """So many nodes that not every pair is measured."""
    with dual.DualCluster(50) as made:
        for node in made.nodes:
            node.agent.wait_status(lambda now: (now["code"], now["members"]) == ("well", 50),
                                   "all is well", seconds=120)
        yield made


@pytest.mark.time_limit(600)
@pytest.mark.parametrize("six", [False, True], ids=["v4", "v6"])
def test_first_packet_of_an_idle_pair_finds_a_relay(sampled, six):
    a = sampled.nodes[-1 - six]
    b = next(node for node in sampled.nodes[:-2]
             if path_of(a, node)["path"] == path_of(node, a)["path"] == path_of(a, a)["path"])
    source, target = a.pod("from").attach(), b.pod(f"to{six}").attach()
    cut(sampled, *both(a, b))
    wait_until(lambda: not traffic.ping(source, target.address6 if six else target.address, 0.2),
               30, "a relay after the first packet")
    assert "elements" in a.run("nft", "list", "set", "inet", "weft", "busy_blocks" + "6" * six), (
        "the new flow was not noted")
    assert_ruleset_parses(a)
