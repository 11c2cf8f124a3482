# SPDX-License-Identifier: Apache-2.0
"""The frame of a test on a cluster: skips where none can be made, and shows what the cluster and
Weft have to say when the test fails."""

import contextlib
import subprocess

import rigpath  # noqa: F401 - test/rig's modules
import cache
import check
import ebpf
import groups
import weft
from check import Skip, build_directory, step
from cluster import Cluster
from space import RigError, wait_until


def main(test):
    def run():
        reason = cache.missing() or groups.unsupported()
        if reason:
            raise Skip(reason)
        test()
    check.main(run)


@contextlib.contextmanager
def telling(cluster):
    """On failure, shows what the running cluster and Weft say about it."""
    try:
        yield
    except (RigError, subprocess.TimeoutExpired):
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
    with told(Cluster(nodes, proxy, build_directory())) as cluster:
        weft.load_image(cluster)
        weft.install(cluster, weft.manifest_for_plain_nodes(cluster, with_ebpf))
        weft.join_control_plane(cluster)
        yield cluster
        for node in cluster.nodes if with_ebpf else ():
            wait_until(lambda n=node: ebpf.programs(n, "eth0"), 30, f"eBPF on {node.name}")
            step(f"{node.name} has forwarded {ebpf.metric(node, 'weft_ebpf_packets_total')}")
