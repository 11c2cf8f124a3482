# SPDX-License-Identifier: Apache-2.0
"""What every pod network needs on the nodes, and a network without any agent. If a test fails on
that one too, the cluster is at fault and not Weft."""

import json
import os
import shutil
from concurrent.futures import ThreadPoolExecutor

from wefttest.kube import cache, components, containerd
from wefttest.kube.kubernetes import PLUGINS

CONFLISTS = "/etc/cni/net.d"
CNI_BIN = "/opt/cni/bin"
FLANNEL = os.path.join(cache.HERE, "manifests", "flannel.yaml")


def load_image(kube, archive, nodes=None):
    """Into these nodes, or into all, as a user without a registry does."""
    def load(node):
        shutil.copy(archive, node.disk)
        containerd.import_image(node, f"/mnt/{os.path.basename(archive)}")
    with ThreadPoolExecutor(len(kube.nodes)) as pool:
        list(pool.map(load, nodes or kube.nodes))


def apply(kube, manifest):
    kube.kubectl("apply", "-f", manifest)
    kube.wait_nodes_ready()


def wait_ranges(kube):
    """Until every node has its share of the pod range."""
    kube.wait("jsonpath={.spec.podCIDR}", "node", "--all")


def install_bridge_plugins(node):
    """kubeadm's packages bring these, and flannel is made of them."""
    node.run("cp", *(f"{PLUGINS}/{name}" for name in ("bridge", "host-local")), CNI_BIN)


def install_static(kube):
    """A bridge on every node with the node's podCIDR, and routes by hand to the others."""
    wait_ranges(kube)
    ranges = {node["metadata"]["name"]: node["spec"]["podCIDR"]
              for node in kube.get("nodes")["items"]}
    for node in kube.nodes:
        install_bridge_plugins(node)
        node.run("iptables", "-w", "-t", "nat", "-A", "POSTROUTING", "-s", components.POD_RANGE,
                 "!", "-d", components.POD_RANGE, "-j", "MASQUERADE")
        bridge = {"type": "bridge", "bridge": "cni0", "isGateway": True, "hairpinMode": True,
                  "ipam": {"type": "host-local", "ranges": [[{"subnet": ranges[node.name]}]],
                           "routes": [{"dst": "0.0.0.0/0"}]}}
        portmap = {"type": "portmap", "capabilities": {"portMappings": True}}
        node.write(f"{CONFLISTS}/10-static.conflist", json.dumps(
            {"cniVersion": "1.0.0", "name": "static", "plugins": [bridge, portmap]}))
    for host in kube.hosts:
        host.ip("\n".join(f"route add {ranges[node.name]} via {node.address}"
                          for node in kube.nodes if node is not host))
    kube.wait_nodes_ready()
