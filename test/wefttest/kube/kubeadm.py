# SPDX-License-Identifier: Apache-2.0
"""A cluster that the real kubeadm makes, from conda-forge's programs. n1 is the control plane.

No registry is asked: the images are assembled from those programs. Debian's etcd is too old for
kubeadm's static pod, so it is an external one. This module starts the kubelet in systemd's place.
"""

import json
import os
import re
import shutil
from concurrent.futures import ThreadPoolExecutor

from weftbuild import archive
from wefttest import step, wait_until
from wefttest.kube import components, conda, containerd, networks, peers
from wefttest.kube.kubernetes import API_ADDRESS, WAIT_S, Kubernetes
from wefttest.kube.pki import Pki

CONFIG = "/mnt/kubeadm.yaml"
KUBELET_FILES = ("/var/lib/kubelet/kubeadm-flags.env", "/var/lib/kubelet/config.yaml")
# As in kubeadm's drop-in for kubelet.service.
KUBELET = (f'. {KUBELET_FILES[0]}; exec "$0" --config={KUBELET_FILES[1]} $KUBELET_KUBEADM_ARGS '
           "--kubeconfig=/etc/kubernetes/kubelet.conf "
           "--bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf")
# A machine of namespaces needs these of components.py. All others keep kubeadm's defaults.
KUBELET_KEYS = ("cgroupDriver", "failSwapOn", "oomScoreAdj", "volumePluginDir", "evictionHard",
                "imageGCHighThresholdPercent")
PROXY_KEYS = ("oomScoreAdj", "conntrack")
# kube-proxy's pod mounts /lib/modules, which a host may lack.
PREPARE = """mkdir -p /run/lib/modules
             mount -t overlay -o lowerdir=/run/lib:/usr/lib lib /usr/lib"""


def only(config, keys):
    return {key: json.loads(config)[key] for key in ("apiVersion", "kind", *keys)}


class Kubeadm(Kubernetes):
    def __init__(self, version, pod_range):
        """`pod_range` is what --pod-network-cidr sets, or "". kubeadm refuses that flag beside
        --config."""
        super().__init__(2)
        self.version, self.pod_range = version, pod_range
        self.programs = conda.programs("kubernetes-server", version)

    @property
    def hosts(self):
        return self.nodes

    def make_certificates(self):
        self.pki = Pki(self.path("pki"))

    def make_hosts(self):
        self.make_underlay()
        for name, number in (("n1", API_ADDRESS.rpartition(".")[2]), ("n2", 2)):
            self.nodes.append(self.make_host(name, number))
        self.control = self.nodes[0]

    def config(self):
        cluster = {"apiVersion": "kubeadm.k8s.io/v1beta3", "kind": "ClusterConfiguration",
                   "kubernetesVersion": f"v{self.version}",
                   "networking": {"podSubnet": self.pod_range},
                   "controllerManager": {"extraArgs": {"flex-volume-plugin-dir": "/var/flex"}},
                   "etcd": {"external": {"endpoints": ["http://127.0.0.1:2379"]}}}
        return "\n---\n".join(map(json.dumps, (
            cluster, only(components.kubelet_config("", self.services), KUBELET_KEYS),
            only(components.proxy_config("", ""), PROXY_KEYS))))

    def load_image(self, reference):
        name = reference.rpartition("/")[2].partition(":")[0]
        if not name.startswith("kube-"):
            for node in self.nodes:
                node.run(*containerd.ctr("images", "tag", f"weft.test/{name}:1", reference))
            return
        # Only kube-proxy runs iptables, but the others need the loader that comes with it.
        files = {f"/usr/local/bin/{name}": f"{self.programs}/{name}", **peers.iptables()}
        libm, = (path.replace("/libc.", "/libm.") for path in files if "/libc.so" in path)
        files[libm] = libm  # iptables loads it for a Service with several endpoints.
        links = {f"/usr/sbin/{link}": os.path.realpath(shutil.which("iptables"))
                 for link in peers.IPTABLES}
        archive.write_image(self.path("image.tar"), reference, files, links)
        networks.load_image(self, self.path("image.tar"),
                            self.nodes if name == "kube-proxy" else [self.control])

    def kubeadm(self, node, *argv):
        return node.run(f"{self.programs}/kubeadm", *argv, timeout_s=2 * WAIT_S)

    def enrol(self, node, *argv):
        """The preflight checks ask for systemd, crictl and the kernel's configuration."""
        with ThreadPoolExecutor(1) as pool:
            ended = pool.submit(self.kubeadm, node, *argv, "--skip-phases=preflight")
            wait_until(lambda: ended.done() or all(
                node.run("test", "-s", path, check=False).returncode == 0
                for path in KUBELET_FILES), WAIT_S, "kubeadm configures the kubelet", poll_s=0.5)
            node.start_daemon("kubelet", "sh", "-c", KUBELET, f"{self.programs}/kubelet")
            ended.result()
        step(f"kubeadm {self.version}: {argv[0]} on {node.name}")

    def start_control_plane(self):
        for node in self.nodes:
            node.run("sh", "-ec", PREPARE)
        self.start_runtimes(self.nodes)
        self.control.start_daemon("etcd", *components.etcd())
        self.control.write(CONFIG, self.config())
        for reference in self.kubeadm(self.control, "config", "images", "list", "--config",
                                      CONFIG).split():
            self.load_image(reference)
        self.enrol(self.control, "init", "--config", CONFIG)
        shutil.copy(self.control.root("/etc/kubernetes/admin.conf"), self.pki.directory)
        self.trim_corefile()

    def trim_corefile(self):
        """The CoreDNS of test/tools/build-kube lacks these two plugins, and that of conda-forge
        lacks the cache's option `disable`."""
        text = self.get("-n", "kube-system", "configmap", "coredns")["data"]["Corefile"]
        text = re.sub(r"\bloop\b|forward [^}]*}|disable .*", "", text)
        self.kubectl("-n", "kube-system", "patch", "configmap", "coredns", "-p",
                     json.dumps({"data": {"Corefile": text}}))

    def start_nodes(self, nodes):
        """The worker waits for join()."""

    def join(self, node):
        command = self.kubeadm(self.control, "token", "create", "--print-join-command")
        self.enrol(node, *command.split()[1:])

    def reboot(self, node):
        self.power_off(node)
        self.power_on(node)
        node.run("sh", "-ec", PREPARE)
        for daemon in node.daemons.values():
            daemon.start()
            self.wait_containerd(node)
        wait_until(lambda: self.kubectl("get", "nodes", check=False).returncode == 0, WAIT_S,
                   "the API server answers", poll_s=1)
