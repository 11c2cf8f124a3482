# SPDX-License-Identifier: Apache-2.0
"""A cluster whose nodes run on Debian's kernel. Emulation is slow, so the control plane and the
test stay on this machine, and one guest kernel holds all nodes. Each node has a card of its
own, whose tap device on the underlay's bridge has the node's name. A test reaches the nodes through
kubectl alone. The guest runs this file as a program."""

import contextlib
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile

from wefttest import SOURCE, Skip, image, policies, step, traffic, wait_until
from wefttest.context import SKIP
from wefttest.kube import k3s, networks, objects, pods, sample, weft
from wefttest.kube.kubernetes import Kubernetes
from wefttest.kube.pki import Pki
from wefttest.kube.sample import NAMESPACE
from wefttest.place import Place
from wefttest.vm.encrypted import Tcpdump

WAIT_S = 600  # for anything that the guest does
BUTTON_PORT = 9  # on n1; a connection to it reboots all nodes
STARTED = "the nodes have Weft's image"
WIREGUARD_DATA = "udp[8:4] = 0x04000000"


@contextlib.contextmanager
def nodes(kube, count=2, bridge_of=lambda name: "lan", archives=None):
    """Adds the nodes to a cluster that has none. They get Weft's image, and those that `archives`
    has under their names."""
    names = [f"n{number}" for number in range(1, count + 1)]
    with tempfile.TemporaryDirectory() as shared:
        for number, name in enumerate(names, 1):
            kube.certify_node(name, number)
            kube.underlay.ip(f"tuntap add {name} mode tap\n"
                             f"link set {name} master {bridge_of(name)} up")
        shutil.copytree(kube.pki.directory, f"{shared}/pki")
        image.build(f"{shared}/weft.tar")
        plan = {"shared": shared, "count": count, "elsewhere": kube.elsewhere,
                "is_k3s": isinstance(kube, k3s.K3s),
                "archives": {name: [shutil.copy(path, shared) for path in paths]
                             for name, paths in (archives or {}).items()}}
        # The guest's timers run in real time. With half a CPU it starts no pod before they expire,
        # so it needs the cluster's share.
        guest = kube.underlay.network_only().popen(
            *kube.groups.boot("guest"),
            "setpriv", "--pdeathsig", "KILL", os.path.join(SOURCE, "test", "tools", "guest"),
            *(f"--tap={name}" for name in names), "python3", "-B", "-m", __name__, json.dumps(plan),
            env=os.environ, stdout=subprocess.PIPE, text=True)
        try:
            for line in guest.stdout:
                step(f"guest: {line.strip()}")
                if STARTED in line:
                    break
            else:
                assert guest.wait() == SKIP, "the guest has ended"
                raise Skip(line.strip())
            for name in names:
                kube.wait("create", f"node/{name}", seconds=WAIT_S)
            yield
        finally:
            guest.send_signal(signal.SIGINT)  # It then ends QEMU and waits for it.
            guest.wait()
            traffic.stop(guest)


def install(kube, manifest):
    """At their usual pace, the probes alone would keep the guest busy."""
    for usual, slower in ((20, 600), (2, 10)):
        assert (line := f"periodSeconds: {usual}\n") in manifest
        manifest = manifest.replace(line, f"periodSeconds: {slower}\n")
    weft.install(kube, manifest, WAIT_S)


def start_pod(kube, pod):
    """Several at once might miss the kubelet's deadline."""
    kube.apply(pod)
    kube.wait("condition=Ready", "-n", NAMESPACE, f"pod/{pod['metadata']['name']}", seconds=WAIT_S)


def start_servers(kube):
    """One on n1 and one on n2, with that node's name. The Service db leads to n2."""
    kube.apply(*objects.namespace(NAMESPACE),
               objects.service(NAMESPACE, "db", [objects.port(pods.HTTP_PORT)]))
    for name, app in (("n1", "other"), ("n2", "db")):
        start_pod(kube, sample.pod(name, name, {"app": app}, *objects.SERVE,
                                   restartPolicy="Always"))


def assert_service_is_encrypted_and_filtered(kube):
    url = f"http://{sample.service_address(kube)}:{pods.HTTP_PORT}/clientip"
    client = kube.get("pod", "n1", "-n", NAMESPACE)["status"]["podIP"]

    def is_served():
        return client == pods.client_of(kube.kubectl(
            "-n", NAMESPACE, "exec", "n1", "--", "sh", "-c",
            f"busybox timeout 10 wget -qO- {url} || true"))

    with Tcpdump(kube.underlay, card="n1") as readable, \
            Tcpdump(kube.underlay, WIREGUARD_DATA, "n1") as encrypted:
        wait_until(is_served, WAIT_S, "db sees the client's address", poll_s=1)
        kube.apply(sample.admits("from-web", "db", policies.pods(app="web")))
        wait_until(lambda: not is_served(), WAIT_S, "the client is refused", poll_s=1)
        kube.kubectl("-n", NAMESPACE, "label", "--overwrite", "pod", "n1", "app=web")
        wait_until(is_served, WAIT_S, "the client is served under its new label", poll_s=1)
        encrypted.assert_sees("WireGuard's data")
        readable.assert_empty()


def reboot_all(kube, address):
    """`address` leads to n1. Returns when all nodes are ready again, with new containers."""
    def restarts():
        return {pod["spec"]["nodeName"]: pod["status"]["containerStatuses"][0]["restartCount"]
                for pod in kube.get("pods", "-n", kube.weft_namespace)["items"]}

    def have_rebooted():
        return all(count > before[name] for name, count in restarts().items())
    before = restarts()
    kube.control.run("nc", "-z", address, BUTTON_PORT)
    wait_until(have_rebooted, WAIT_S, "new containers on all nodes", poll_s=5)
    weft.wait_rolled_out(kube, WAIT_S)


class Guest:
    """The guest's half of a cluster."""

    def follow(self, plan):
        self.plan, self.size, self.elsewhere = plan, plan["count"], plan["elsewhere"]

    def make_certificates(self):
        self.pki = Pki(self.path("pki"))
        shutil.copytree(f"{self.plan['shared']}/pki", self.pki.directory, dirs_exist_ok=True)

    def make_hosts(self):
        self.nodes = [self.make_host(f"n{number}", number) for number in range(1, self.size + 1)]

    def archives_of(self, node):
        return [f"{self.plan['shared']}/weft.tar", *self.plan["archives"].get(node.name, ())]

    def plug(self, host):
        Place().ip(f"link set {self.card_of(host)} netns {host.holder.pid} name eth0")
        self.give_addresses(host)

    def card_of(self, host):
        return f"eth{int(host.name[1:]) - 1}"

    def reboot_all(self):
        for node in self.nodes:
            node.run("ip", "link", "set", "eth0", "down")
            node.network_only().run("ip", "link", "set", "eth0", "netns", os.getpid(), "name",
                                    self.card_of(node))
            node.destroy()
        for node in self.nodes:
            node.boot()
            self.plug(node)
        self.start_nodes(self.nodes)

    def wait_registered(self, nodes):
        """The test waits, because its kubectl is not emulated."""


class Nodes(Guest, Kubernetes):
    def __init__(self):
        super().__init__(proxy="nftables")
        self.has_images = False

    def start_runtimes(self, nodes):
        super().start_runtimes(nodes)
        for node in () if self.has_images else nodes:
            for archive in self.archives_of(node):
                networks.load_image(self, archive, [node])
        self.has_images = True

    def start_control_plane(self):
        """It runs outside."""


class K3sAgents(Guest, k3s.K3s):
    def start_control_plane(self):
        """It runs outside, but the agents must be installed."""
        for node in self.nodes:
            self.install(node, self.archives_of(node))


def run_nodes(plan):
    Place().run("modprobe", "virtio_net")
    kube = K3sAgents() if plan["is_k3s"] else Nodes()
    kube.follow(plan)
    with kube:
        print(f"Linux {os.uname().release}: {STARTED}", flush=True)
        sys.stdout = sys.stderr  # The test reads no further, and the logs must be seen.
        while True:
            button = kube.nodes[0].popen("nc", "-l", BUTTON_PORT)
            os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOWAIT)
            for node in kube.nodes:
                node.assert_daemons_run()
            button.wait()
            kube.reboot_all()


if __name__ == "__main__":
    run_nodes(json.loads(sys.argv[1]))
