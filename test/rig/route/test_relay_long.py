#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=relay-long time=900 needs=root tier=long agents=release
"""Relays on an IPv6 underlay, beside direct routes and eBPF, and where paths are sampled."""

import time

import rigroot  # noqa: F401 - test/rig's modules
import check
import dual
import ebpf
import probe
import talk
from check import Cluster, must, step
from relays import both, cut, under_stream, wait_relays
from space import wait_until
from verdicts import path_of, wait_whole


def cut_and_repair(cluster, what):
    n1, n2, n3 = cluster.nodes
    a, b = n1.pod("from").attach(), n2.pod("to").attach()
    wait_whole(cluster.nodes)
    under_stream(a, b, f"{what}: a cut", lambda: cut(cluster, *both(n1, n2)))
    talk.wait_open(talk.Door(a, b), talk.Door(b, a))
    talk.must_parse_ruleset(n3)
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
            talk.wait_open(talk.Door(a, b), talk.Door(b, a))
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
    wait_until(lambda: not probe.ping(source, target.address6 if six else target.address, 0.2), 6,
               "a relay after the first packet")
    step(f"an idle pair is relayed {time.monotonic() - begun:.1f} s after its first packet")
    must("elements" in a.run("nft", "list", "set", "inet", "weft", "new_flows" + "6" * six),
         "the new flow was not noted")
    talk.must_parse_ruleset(a)


def test():
    ebpf.must_be_built()
    with Cluster(3, ebpf.FLAGS) as cluster:
        cut_under_ebpf(cluster)
    with Cluster(3, ipv6_lan=True) as cluster:
        cut_and_repair(cluster, "IPv6 underlay")
    with Cluster(3, ["--direct=auto"]) as cluster:
        n1, n2, _ = cluster.nodes
        wait_until(lambda: path_of(n1, n2).get("direct") and path_of(n2, n1).get("direct"), 60,
                   "direct routes")
        cut_and_repair(cluster, "direct routes")
    with dual.DualCluster(50) as cluster:
        for node in cluster.nodes:
            wait_until(lambda: "all is well on 50" in node.agent.status()["verdict"], 90, "peace")
        for six in False, True:
            first_packet(cluster, six)


if __name__ == "__main__":
    check.main(test)
