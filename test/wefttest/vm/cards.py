# SPDX-License-Identifier: Apache-2.0
"""Runs in a guest with two emulated cards on one LAN. Each becomes the underlay of a node, and
streams pass eBPF with the cards' offloads on and off."""

import os
import subprocess
import sys

from wefttest import ebpf, step
from wefttest.dual import DualCluster

# ETHTOOL_SRXCSUM, STXCSUM, SSG, STSO, SGSO and SGRO
OFFLOADS = (0x15, 0x17, 0x19, 0x1f, 0x24, 0x2c)


class CardCluster(DualCluster):
    def make_nat(self, node):
        pass

    def plug_node(self, node):
        subprocess.run(["ip", "link", "set", f"eth{node.number - 1}", "netns", str(node.holder.pid),
                        "name", "eth0"], check=True)
        node.ip(f"addr add {node.address}/24 dev eth0\nlink set eth0 up")


def check_streams(pods):
    nodes, data = [pod.node for pod in pods], os.urandom(8 << 20)
    for ends in (pods, pods[::-1]):
        for six in (False, True):
            before = ebpf.on_tunnel(ends[0].node, "bytes")
            ebpf.transfer(*ends, data, six)
            assert ebpf.on_tunnel(ends[0].node, "bytes") - before < len(data) / 2
    for pod in pods:
        counts = pod.json("nstat", "-asjz")["kernel"]
        assert counts["TcpInCsumErrors"] == counts["IpInHdrErrors"] == 0, counts
        assert counts["TcpRetransSegs"] < counts["TcpOutSegs"] / 10, counts
    for node in nodes:
        assert node.agent.status()["kernel"]["fast_path"] == "ebpf"
        assert ebpf.carried([node])[0] > 0


def main(module):
    subprocess.run(["modprobe", module], check=True)
    with CardCluster(2, ebpf.FLAGS) as cluster:
        pods = cluster.attach_pods(1)
        ebpf.wait_open(*pods)
        check_streams(pods)
        for node in cluster.nodes:
            for offload in OFFLOADS[module == "virtio_net":]:  # its first one is fixed
                ebpf.set_offload(node, offload, False)
            ebpf.wait_open(*pods)
            check_streams(pods)
            step(f"streams pass without the offloads of {node.name}")


if __name__ == "__main__":
    main(sys.argv[1])
