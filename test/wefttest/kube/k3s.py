# SPDX-License-Identifier: Apache-2.0
"""A cluster of the real k3s, with its own containerd, flannel and policy controller. n1 is the
server, and n2 an agent.

k3s's installer writes its scripts, but this module starts k3s in systemd's place. It also does what
the release's archive would do when it unpacks itself. runc and the CNI plugins are Debian's, and
flannel's plugin is the older one of peers.py. CoreDNS is that of workloads.py. Traefik and
metrics-server are missing, for lack of their images.
"""

import json
import os
import shutil

from wefttest import Skip, step, wait_until
from wefttest.kube import cache, containerd, images
from wefttest.kube.chart import DISTRIBUTIONS
from wefttest.kube.host import KubeHost
from wefttest.kube.kubernetes import API_ADDRESS, PLUGINS, WAIT_S, Kubernetes
from wefttest.kube.pki import Pki

FACTS = DISTRIBUTIONS["k3s"]
DATA = "/var/lib/rancher/k3s"
BIN = "/opt/bin"  # the installer's choice where /usr is read-only
UNPACKED = f"{DATA}/data/current/bin"
SERVER = API_ADDRESS.rpartition(".")[2]
TOKEN = "a token for tests"

# containerd cannot keep its overlays in an overlay, which /var is.
MOUNT = f"mkdir -p /mnt/k3s {DATA}; mountpoint -q {DATA} || mount --bind /mnt/k3s {DATA}"
# $1 k3s's directory of the cache, $2 flannel's plugin, $3 server or agent
INSTALL = f"""
mkdir -p {BIN} {UNPACKED} {DATA}/agent/images {DATA}/server/manifests
cd {PLUGINS}
cp bandwidth bridge host-local loopback portmap "$2" "$1/containerd-shim-runc-v2" {UNPACKED}
for name in k3s containerd ctr kubectl; do ln -s "$1/k3s" {UNPACKED}/$name; done
cp "$1/manifests/ccm.yaml" "$1/manifests/rolebindings.yaml" {DATA}/server/manifests
cat >{BIN}/k3s <<'END'
#!/bin/sh
PATH={UNPACKED}:$PATH
case $1 in ctr | kubectl) exec "$@" ;; esac
exec k3s "$@"
END
chmod +x {BIN}/k3s
rm -rf /opt/cni /etc/cni
INSTALL_K3S_SKIP_DOWNLOAD=true INSTALL_K3S_SKIP_ENABLE=true INSTALL_K3S_SKIP_SELINUX_RPM=true \
	sh "$1/install.sh" "$3"
"""
# As k3s's own, but in the newest version that the older plugin knows. Its name sorts first.
FLANNEL_CONFLIST = {"name": "cbr0", "cniVersion": "0.4.0", "plugins": [
    {"type": "flannel",
     "delegate": {"hairpinMode": True, "forceAddress": True, "isDefaultGateway": True}},
    {"type": "portmap", "capabilities": {"portMappings": True}}]}
# What a machine of namespaces needs, as in components.py and containerd.py.
RESTRICT_OOM = """version = 3
[plugins.'io.containerd.cri.v1.runtime']
  restrict_oom_score_adj = true
"""
RIG = {
    "token": TOKEN, "pause-image": containerd.PAUSE,
    "kubelet-arg": ["fail-cgroupv1=false", "oom-score-adj=0", "volume-plugin-dir=/var/flex",
                    "eviction-hard=memory.available<1Mi", "image-gc-high-threshold=100",
                    "housekeeping-interval=5m"],
    "kube-proxy-arg": ["oom-score-adj=0"],
}


class K3s(Kubernetes):
    def __init__(self):
        super().__init__(2, services=FACTS.services)
        if not os.path.isdir(cache.k3s()) or cache.missing_peers():
            raise Skip(f"k3s is not built: run {cache.COMMAND} --peers --k3s once, it takes "
                       "12 minutes")

    @property
    def hosts(self):
        return self.nodes

    def make_certificates(self):
        self.pki = Pki(self.path("pki"))

    def make_host(self, name, number):
        host = KubeHost(name, self.tag, self.address_of(name, number), self.path(name), self.tools,
                        self.groups)
        self.plug(host)
        return host

    def make_hosts(self):
        self.make_underlay()
        self.nodes = [self.make_host("n1", SERVER), self.make_host("n2", 2)]
        self.control = self.nodes[0]

    def write_archives(self):
        """Returns the paths of the tests' images, by name."""
        os.makedirs(self.path("images"), exist_ok=True)
        return {name: self.path("images", f"{name}.tar")
                for name in images.write_archives(self.path("images"))}

    def start_control_plane(self):
        self.archives = self.write_archives().values()
        for node in self.nodes:
            self.install(node, self.archives)

    def role(self, node):
        return "server" if node is self.control else "agent"

    def install(self, node, archives):
        """As `curl ... | sh -` does, with no flags. k3s will import the archives."""
        node.run("sh", "-ec", MOUNT)
        node.run("sh", "-ec", INSTALL, "install", cache.k3s(), f"{cache.peers()}/flannel",
                 self.role(node))
        for archive in archives:
            shutil.copy(archive, node.root(f"{DATA}/agent/images"))
        node.write(f"{DATA}/agent/etc/cni/net.d/00-flannel.conflist", json.dumps(FLANNEL_CONFLIST))
        node.write("/mnt/oom.toml", RESTRICT_OOM)
        node.write(f"{DATA}/agent/etc/containerd/config-v3.toml.tmpl",
                   'imports = ["/mnt/oom.toml"]\n{{ template "base" . }}\n')
        node.write("/etc/rancher/k3s/config.yaml.d/rig.yaml", json.dumps(
            RIG if node is self.control else {**RIG, "server": self.url}))

    def uninstall(self, node):
        """The script would ask systemd to stop k3s. Its last step, rm, fails on our mounts."""
        node.daemons["k3s"].kill()
        script = "k3s-uninstall.sh" if node is self.control else "k3s-agent-uninstall.sh"
        node.run(f"{BIN}/{script}", check=False, timeout_s=WAIT_S)
        assert not os.path.exists(node.root(f"{BIN}/k3s")), f"{script} has failed"

    def start_nodes(self, nodes):
        for node in nodes:
            node.run("sh", "-ec", MOUNT)
            node.start_daemon("k3s", f"{BIN}/k3s", self.role(node))
            if node is self.control:
                self.wait_api()
        self.wait_registered(nodes)

    def wait_api(self):
        def is_ready():
            self.control.assert_daemons_run()
            return not self.type(self.control, "kubectl get --raw /readyz", check=False).returncode
        wait_until(is_ready, WAIT_S, "k3s's API server ready", poll_s=1)
        shutil.copy(self.control.root("/etc/rancher/k3s/k3s.yaml"), self.pki.path("admin.conf"))

    def type(self, node, text, **how):
        """Runs what the node's owner would type, in the directory that has the node's files."""
        return node.run("sh", "-ec", f'PATH={BIN}:$PATH; cd /mnt\nkubectl() {{ k3s kubectl "$@"; }}'
                        f"\n{text}", timeout_s=2 * WAIT_S, **how)

    def reboot_all(self):
        nodes = list(self.nodes)
        for node in nodes:
            self.power_off(node)
        for node in nodes:
            self.power_on(node)
        step("all nodes have rebooted")


class Server(K3s):
    """A server without flannel that is no Node, for the agents of emulated.py."""

    @property
    def hosts(self):
        return [self.control] if self.control else []

    def make_hosts(self):
        self.make_underlay()
        self.control = self.make_host("cp", SERVER)

    def certify_node(self, name, number):
        """An agent gets its certificates with the token."""

    def start_control_plane(self):
        self.install(self.control, [])
        self.control.write("/etc/rancher/k3s/config.yaml", json.dumps(
            {"disable-agent": True, "flannel-backend": "none", "disable-network-policy": True}))
        self.control.start_daemon("k3s", f"{BIN}/k3s", "server")
        self.wait_api()
