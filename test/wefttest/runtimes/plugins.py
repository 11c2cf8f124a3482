# SPDX-License-Identifier: Apache-2.0
"""Two nodes with Weft's plugins and names, on which the guide's commands can be typed. There is no
systemd here, so the test starts the servers; test/system/install runs the units."""

import os
import shutil
import signal

from weftbuild import caches
from weftbuild.archive import write_image
from wefttest import NotYet, step, wait_until
from wefttest.install.blocks import Manual
from wefttest.layout import TOOLS
from wefttest.place import child_of
from wefttest.runtimes import engine, releases

GUIDE, CNI_GUIDE = "docs/guides/containers.md", "docs/guides/runtimes.md"
EXAMPLE = "192.0.2.80"
IMAGE = f"{TOOLS}/busybox.tar"
SERVER = "busybox httpd -f -h /etc"
APPLETS = ("httpd", "wget", "nslookup", "ip", "sh", "watch")
ENV = {"HOME": "/run/home", "PODMAN_IGNORE_CGROUPSV1_WARNING": "1"}
POLICY = """
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: web}
spec:
  podSelector: {matchLabels: {name.weft/web: ""}}
  ingress: [{from: [{podSelector: {matchLabels: {app: friend}}}]}]
"""
# Puts the files where the package has them.
SETUP = f"""
for top in /etc /usr/share /usr/libexec /opt /var/cache; do
	mkdir -p /var/tmp/u$top /var/tmp/w$top
	mount -t overlay -o lowerdir=$top,upperdir=/var/tmp/u$top,workdir=/var/tmp/w$top x $top
done
rm -rf /etc/resolv.conf /etc/docker /etc/weft /etc/cni /opt/cni
ln -s /var/lib/cni /etc/cni; ln -s /var/lib/cni /opt/cni
echo 'nameserver 127.0.0.1' >/etc/resolv.conf
mkdir -p /etc/weft /usr/libexec/netavark /run/home
cp {TOOLS}/weft-netavark /usr/libexec/netavark/weft
"""
# crun refuses hybrid control groups. The default limits need CAP_SYS_RESOURCE.
PODMAN_SETUP = f"""
rm -rf /etc/containers; mkdir /etc/containers; cd /etc/containers
echo '{{"default": [{{"type": "insecureAcceptAnything"}}]}}' >policy.json
cat >containers.conf <<END
containers.default_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]
[engine]
runtime = "{TOOLS}/runc"
conmon_path = ["{TOOLS}/conmon"]
helper_binaries_dir = ["{TOOLS}"]
cgroup_manager = "cgroupfs"
events_logger = "none"
END
echo 'storage = {{driver = "vfs", runroot = "/run/c", graphroot = "/var/lib/c"}}' >storage.conf
podman load -i {IMAGE}
"""


class PluginCluster(engine.EngineCluster):
    """Its nodes have Docker and podman of a Debian release. dnsmasq is each host's own server."""

    def __init__(self, release, flags=(), programs=()):
        super().__init__(2, "weft.test/unused:1", flags, [releases.programs(release), *programs])

    def start_agents(self, extra=()):
        shutil.copy(f"{self.build}/agent/plugin/weft", f"{self.tools}/weft-netavark")
        shutil.copy(f"{self.build}/agent/plugin/weft-docker", self.tools)
        write_image(f"{self.tools}/busybox.tar", "docker.io/library/busybox:latest",
                    {"/bin/busybox": shutil.which("busybox")},
                    {f"/bin/{name}": "busybox" for name in APPLETS})
        for node in self.nodes:
            node.agent.wants = ["weft-fast"]
        super().start_agents(extra)
        for node in self.nodes:
            node.engine.run("sh", "-ec", SETUP)
            shell(node, Manual().take(GUIDE, "sed -i"))
            shell(node, "sysctl net.ipv6.conf.all.forwarding=1")
            node.agent.restart()
            Server(node, "weft-dns")  # in the engine, which has the host's resolv.conf
            Server(node, "dnsmasq", "-k", "-R", "-C", "/dev/null", "--local=/#/",
                   "--bind-interfaces", "--listen-address=127.0.0.1",
                   f"--host-record=example.org,{EXAMPLE}")
        self.wait_connected()

    def describe(self):
        logs = [node.run("sh", "-c", "tail -n 12 /run/*.log", check=False) for node in self.nodes]
        return "\n".join([super().describe(), *(done.stdout for done in logs)])


class Server:
    """A program in a node's engine. Its log is /run/PROGRAM.log."""

    def __init__(self, node, *argv):
        self.node, self.argv = node, argv
        self.start()

    def start(self):
        with open(self.node.root(f"/run/{self.argv[0]}.log"), "ab") as log:
            self.process = self.node.engine.popen("setsid", *self.argv, stdout=log,
                                                  stderr=log)
        self.pid = wait_until(lambda: child_of(self.process.pid), 60, f"start of {self.argv[0]}")

    def end(self, how=signal.SIGKILL):
        os.killpg(self.pid, how)
        self.process.wait(90)


def start_containerd(node):
    engine.write(node, "/run/containerd.toml", 'disabled_plugins = ["cri"]\n')
    return Server(node, "containerd", "--config", "/run/containerd.toml")


def start_docker(node):
    """The node gets a `driver`, with the capabilities of its unit, and a `dockerd`. Only that of n2
    leaves its containers running when it ends."""
    path = f"{caches.SOURCE}/deploy/packaging/systemd/weft-docker.service.in"
    with open(path, encoding="ascii") as unit:
        line = next(line for line in unit if line.startswith("CapabilityBoundingSet="))
    capabilities = "".join(f",+{name[4:].lower()}" for name in line.partition("=")[2].split())
    shell(node, "mkdir -p /run/docker .docker/cli-plugins; ln -s /run/netns /run/docker/netns\n"
                f"ln -s {releases.programs('trixie')}/docker-compose .docker/cli-plugins/")
    node.driver = Server(node, "setpriv", f"--bounding-set=-all{capabilities}", "weft-docker")
    start_dockerd(node, *["--live-restore"] * (node.number == 2))
    wait_network(node)


def wait_network(node):
    wait_until(lambda: shell(node, "docker network inspect weft", check=False).returncode == 0, 60,
               "the driver to create its network")


def start_dockerd(node, *flags):
    start_containerd(node)
    node.dockerd = Server(node, "dockerd", "--storage-driver=vfs", "--shutdown-timeout=1",
                          "--containerd=/run/containerd/containerd.sock",
                          "--exec-opt=native.cgroupdriver=cgroupfs", *flags)
    wait_docker(node)
    shell(node, f"docker load -i {IMAGE}")


def wait_docker(node):
    wait_until(lambda: shell(node, "docker ps", check=False).returncode == 0, 120, "dockerd",
               [node.dockerd.process])


def shell(node, text, check=True):
    done = node.engine.run("sh", "-ec", f"cd\n{text}", env=ENV, check=check,
                           timeout_s=120)
    return done.strip() if check else done


def type_guide(node, words, page=GUIDE):
    text = Manual().take(page, words)
    said = shell(node, f"exec 2>&1\n{text}")
    step(f"{node.name}# {text}{said}")
    return said


def assert_refused(node, command, *values):
    engine.assert_fails(shell(node, command, check=False), *values)


def resolve(node, name):
    said = node.engine.run("getent", "ahostsv4", name, check=False).stdout
    return sorted({line.split()[0] for line in said.splitlines()})


def wait_resolves(nodes, name, pods):
    wanted = sorted(pod.address for pod in pods)
    wait_until(lambda: (have := [resolve(node, name) for node in nodes]) == [wanted] * len(nodes)
               or NotYet(str(have)), 20, f"{name} is {wanted}")


def fetch(place, address, port=80):
    return place.run("curl", "-s", "--connect-timeout", 2, f"http://{address}:{port}/hostname",
                     check=False).stdout.strip()


def assert_host_port(cluster, node, port, host_name):
    for source, address in ((cluster.outside, node.address), (node, "127.0.0.1")):
        assert fetch(source, address, port) == host_name, f"-p at {address}"


def load_policy(node):
    engine.write(node, "/run/policy.yaml", POLICY)
    node.run("weftctl", "policy", "apply", "/run/policy.yaml")
