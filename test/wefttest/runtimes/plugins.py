# SPDX-License-Identifier: Apache-2.0
"""Two nodes with Weft's plugins and names, on which the guide's commands can be typed. There is no
systemd here, so the test starts the servers; test/package runs the units."""

import os
import shutil
import signal
import time

from weftbuild import caches
from weftbuild.archive import write_image
from wefttest import NotYet, step, wait_until
from wefttest.install.blocks import Manual
from wefttest.layout import TOOLS
from wefttest.place import child_of
from wefttest.runtimes import engine, releases

GUIDE = "docs/guides/containers.md"
IMAGE = f"{TOOLS}/busybox.tar"
SERVER = "busybox httpd -f -h /etc"
APPLETS = ("httpd", "wget", "nslookup", "ip", "sh", "watch")
ENV = {"HOME": "/run/home", "PODMAN_IGNORE_CGROUPSV1_WARNING": "1"}
POLICY = """
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: web}
spec:
  podSelector: {matchLabels: {app: web}}
  ingress: [{from: [{podSelector: {matchLabels: {app: friend}}}]}]
"""
# Puts the files where the package has them.
SETUP = f"""
for top in /etc /usr/share /usr/libexec /opt /var/cache; do
	mkdir -p /var/tmp/u$top /var/tmp/w$top
	mount -t overlay -o lowerdir=$top,upperdir=/var/tmp/u$top,workdir=/var/tmp/w$top x $top
done
rm -rf /etc/resolv.conf /etc/docker /etc/weft /etc/dnsmasq.d /etc/cni /opt/cni
ln -s /var/lib/cni /etc/cni; ln -s /var/lib/cni /opt/cni
echo 'options timeout:2' >/etc/resolv.conf
mkdir -p /etc/weft /etc/dnsmasq.d /usr/share/weft /usr/libexec/netavark /run/home
cp {TOOLS}/dnsmasq.conf /usr/share/weft/
cp {TOOLS}/weft-netavark /usr/libexec/netavark/weft
"""


class Cluster(engine.WithEngines):
    def __init__(self, release, flags=()):
        self.programs = releases.programs(release)
        super().__init__(2, "weft.test/unused:1", flags)

    def start_agents(self, extra=()):
        self.install(self.programs)
        shutil.copy(f"{self.build}/agent/plugin/weft", f"{self.tools}/weft-netavark")
        shutil.copy(f"{self.build}/agent/plugin/weft-docker", self.tools)
        shutil.copy(f"{caches.SOURCE}/deploy/names/dnsmasq.conf", self.tools)
        write_image(f"{self.tools}/busybox.tar", "docker.io/library/busybox:latest",
                    {"/bin/busybox": shutil.which("busybox")},
                    {f"/bin/{name}": "busybox" for name in APPLETS})
        super().start_agents(extra)
        for node in self.nodes:
            node.engine.run("sh", "-ec", SETUP)
            shell(node, "apt() { :; }; systemctl() { :; }\n" + Manual().take(GUIDE, "apt install"))
            node.agent.env.update([shell(node, "cat /etc/weft/weftd.conf").split("=")])
            shell(node, "sysctl net.ipv6.conf.all.forwarding=1")
            node.agent.stop()
            start_dnsmasq(node)
            node.agent.start()
            node.agent.wait_ready()
        self.wait_connected()

    def show_logs(self):
        super().show_logs()
        for node in self.nodes:
            print(node.run("sh", "-c", "tail -n 12 /run/*.log", check=False).stdout)


class Server:
    def __init__(self, node, *argv):
        self.node, self.argv = node, argv
        self.start()

    def start(self):
        with open(self.node.root(f"/run/{self.argv[0]}.log"), "ab") as log:
            self.process = self.node.engine.popen("setsid", *self.argv, stdout=log,
                                                  stderr=log)
        self.pid = wait_until(lambda: child_of(self.process.pid), 10, f"start of {self.argv[0]}")

    def end(self, how=signal.SIGKILL):
        os.killpg(self.pid, how)
        self.process.wait(90)


def start_dnsmasq(node):
    """Before the agent has made its directory, as at boot."""
    with open(f"{caches.SOURCE}/deploy/names/weft.conf", encoding="ascii") as f:
        shell(node, "".join(line.partition("ExecStartPre=-+")[2] for line in f))
    server = Server(node, "dnsmasq", "-k", "-C", "/dev/null", "-7", "/etc/dnsmasq.d",
                    "--local-service", "--log-facility=-")
    wait_until(lambda: "read /etc/hosts" in engine.read(node, "/run/dnsmasq.log"), 20, "dnsmasq",
               [server.process])


def shell(node, text, check=True):
    done = node.engine.run("sh", "-ec", f"cd\n{text}", env=ENV, check=check,
                           timeout_s=120)
    return done.strip() if check else done


def type_guide(node, words):
    text = Manual().take(GUIDE, words)
    said = shell(node, f"exec 2>&1\n{text}")
    step(f"{node.name}# {text}{said}")
    return said


def must_refuse(node, command, words):
    done = shell(node, command, check=False)
    assert done.returncode and words in done.stderr, f"{command}: {done.returncode} {done.stderr}"
    step(f"{command}: {done.stderr.strip()}")


def resolve(node, name):
    said = node.engine.run("getent", "ahostsv4", name, check=False).stdout
    return sorted({line.split()[0] for line in said.splitlines()})


def must_resolve(nodes, name, pods, seconds=1):
    begun, wanted = time.monotonic(), sorted(pod.address for pod in pods)
    wait_until(lambda: (have := [resolve(node, name) for node in nodes]) == [wanted] * len(nodes)
               or NotYet(str(have)), seconds, f"{name} is {wanted}")
    step(f"{name} is {wanted} after {time.monotonic() - begun:.2f} s")


def fetch(place, address, port=80):
    return place.run("curl", "-s", "--connect-timeout", 2, f"http://{address}:{port}/hostname",
                     check=False).stdout.strip()


def must_publish(cluster, node, port, host_name):
    for source, address in ((cluster.outside, node.address), (node, "127.0.0.1")):
        assert fetch(source, address, port) == host_name, f"-p at {address}"


def load_policy(node):
    engine.write(node, "/run/policy.yaml", POLICY)
    node.run("weftctl", "policy", "load", "/run/policy.yaml")


def must_be_quiet(node):
    """The runtime's own handling of the link must not look like damage."""
    assert node.agent.status()["kernel"]["repaired"] == 0, "repairs"
    assert [line for line in node.agent.log_text(True).splitlines()
            if "another program" in line or "without a DEL" in line] == [], "warnings"
