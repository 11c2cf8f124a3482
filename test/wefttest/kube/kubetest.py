# SPDX-License-Identifier: Apache-2.0
"""The frame of a test on a cluster: skips where none can be made, and shows what the cluster and
Weft have to say when the test fails."""

import contextlib
import subprocess

from wefttest import Skip, build_directory, ebpf, step, wait_until
from wefttest.kube import cache, groups, weft
from wefttest.kube.kubernetes import Kubernetes


def main(test):
    if reason := cache.missing() or groups.unsupported():
        raise Skip(reason)
    test()


@contextlib.contextmanager
def telling(cluster):
    """On failure, shows what the running cluster and Weft say about it."""
    try:
        yield
    except (AssertionError, subprocess.TimeoutExpired):
        cluster.show_trouble()
        weft.show(cluster)
        raise


@contextlib.contextmanager
def told(cluster):
    with cluster, telling(cluster):
        yield cluster


@contextlib.contextmanager
def weft_cluster(nodes=3, proxy="iptables", with_ebpf=False):
    """Nodes that are Ready with Weft's manifest, and the control plane's machine a plain host of
    the same network."""
    with told(Kubernetes(nodes, proxy, build_directory())) as cluster:
        weft.load_image(cluster)
        weft.install(cluster, weft.manifest_for_plain_nodes(cluster, with_ebpf))
        weft.join_control_plane(cluster)
        yield cluster
        for node in cluster.nodes if with_ebpf else ():
            wait_until(lambda n=node: ebpf.programs(n, "eth0"), 30, f"eBPF on {node.name}")
            step(f"{node.name} has forwarded {ebpf.metric(node, 'weft_ebpf_packets_total')}")
