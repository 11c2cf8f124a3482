# SPDX-License-Identifier: Apache-2.0
"""Relays on an IPv6 underlay, beside native routes and eBPF, and where paths are sampled."""

import time

import pytest

from wefttest import Cluster, dual, ebpf, step, traffic, wait_until
from wefttest.policies import assert_ruleset_parses
from wefttest.relays import both, cut, under_stream, wait_relays
from wefttest.verdicts import path_of, wait_whole

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.release, pytest.mark.cores(0.25),
              pytest.mark.time_limit(900)]


def cut_and_repair(cluster, what):
    n1, n2, n3 = cluster.nodes
    a, b = n1.pod("from").attach(), n2.pod("to").attach()
    wait_whole(cluster.nodes)
    under_stream(a, b, f"{what}: a cut", lambda: cut(cluster, *both(n1, n2)))
    traffic.wait_open(traffic.Dial(a, b), traffic.Dial(b, a))
    assert_ruleset_parses(n3)
    under_stream(a, b, f"{what}: the return",
                 lambda: (cut(cluster), wait_relays(n1, n2, False, False)), lossless=True)


def cut_under_ebpf(cluster):
    n1, n2, _ = cluster.nodes
    a, b = n1.pod("from").attach(), n2.pod("to").attach()
    for node in cluster.nodes:
        node.nft(ebpf.PROXY)
        ebpf.Loader(node).start().wait_attached()
    wait_whole(cluster.nodes)
    for directions in (both(n1, n2), [(n2, n1)]):
        ebpf.wait_open(a, b)
        with ebpf.Pair(a, b) as running:
            running.warm()
            cut(cluster, *directions)
            wait_relays(n1, n2, len(directions) == 2, True)
            traffic.wait_open(traffic.Dial(a, b), traffic.Dial(b, a))
            running.echo()
        ebpf.transfer(a, b, bytes(1 << 20))
        under_stream(a, b, "eBPF: the return",
                     lambda: (cut(cluster), wait_relays(n1, n2, False, False)), lossless=True)


def first_packet(cluster, six):
    a = cluster.nodes[-1 - six]
    b = next(node for node in cluster.nodes[:-2]
             if path_of(a, node)["path"] == path_of(node, a)["path"] == path_of(a, a)["path"])
    source, target = a.pod("from").attach(), b.pod(f"to{six}").attach()
    cut(cluster, *both(a, b))
    begun = time.monotonic()
    wait_until(lambda: not traffic.ping(source, target.address6 if six else target.address, 0.2), 6,
               "a relay after the first packet")
    step(f"an idle pair is relayed {time.monotonic() - begun:.1f} s after its first packet")
    assert "elements" in a.run("nft", "list", "set", "inet", "weft", "new_flows" + "6" * six), (
        "the new flow was not noted")
    assert_ruleset_parses(a)


def test_relay_long():
    ebpf.skip_unless_built()
    with Cluster(3, ebpf.FLAGS) as cluster:
        cut_under_ebpf(cluster)
    with Cluster(3, ipv6_lan=True) as cluster:
        cut_and_repair(cluster, "IPv6 underlay")
    with Cluster(3, ["--native-routing=auto"]) as cluster:
        n1, n2, _ = cluster.nodes
        wait_until(lambda: path_of(n1, n2).get("native") and path_of(n2, n1).get("native"), 60,
                   "native routes")
        cut_and_repair(cluster, "native routes")
    with dual.DualCluster(50) as cluster:
        for node in cluster.nodes:
            wait_until(lambda: "all is well on 50" in node.agent.status()["verdict"], 90, "peace")
        for six in False, True:
            first_packet(cluster, six)
