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
from wefttest.kube import networks, objects, pods, sample, weft
from wefttest.kube.kubernetes import Kubernetes
from wefttest.kube.pki import Pki
from wefttest.kube.sample import NAMESPACE
from wefttest.place import Place
from wefttest.vm.encrypted import Tcpdump

NAMES = ("n1", "n2")
WAIT_S = 600  # for anything that the guest does
STARTED = "the nodes have Weft's image"
WIREGUARD_DATA = "udp[8:4] = 0x04000000"


@contextlib.contextmanager
def nodes(kube, bridge_of=lambda name: "lan"):
    """Adds the nodes to a cluster that has none."""
    with tempfile.TemporaryDirectory() as shared:
        for number, name in enumerate(NAMES, 1):
            kube.certify_node(name, number)
            kube.underlay.ip(f"tuntap add {name} mode tap\n"
                             f"link set {name} master {bridge_of(name)} up")
        shutil.copytree(kube.pki.directory, f"{shared}/pki")
        image.build(f"{shared}/weft.tar")
        # The guest's timers run in real time. With half a CPU it starts no pod before they expire,
        # so it needs the cluster's share.
        guest = kube.underlay.network_only().popen(
            *kube.groups.boot("guest"),
            "setpriv", "--pdeathsig", "KILL", os.path.join(SOURCE, "test", "tools", "guest"),
            *(f"--tap={name}" for name in NAMES), "python3", "-B", "-m", __name__,
            shared, json.dumps(kube.elsewhere),
            env=os.environ, stdout=subprocess.PIPE, text=True)
        try:
            for line in guest.stdout:
                step(f"guest: {line.strip()}")
                if STARTED in line:
                    break
            else:
                assert guest.wait() == SKIP, "the guest has ended"
                raise Skip(line.strip())
            for name in NAMES:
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
    """One on each node, with that node's name. The Service db leads to n2."""
    kube.apply(*objects.namespace(NAMESPACE),
               objects.service(NAMESPACE, "db", [objects.port(pods.HTTP_PORT)]))
    for name, app in zip(NAMES, ("other", "db")):
        start_pod(kube, sample.pod(name, name, {"app": app}, *objects.SERVE))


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


class Nodes(Kubernetes):
    """The guest's half of the cluster."""

    def __init__(self, shared, elsewhere):
        super().__init__(len(NAMES), "nftables")
        self.shared, self.elsewhere = shared, elsewhere

    def make_certificates(self):
        self.pki = Pki(self.path("pki"))
        shutil.copytree(f"{self.shared}/pki", self.pki.directory, dirs_exist_ok=True)

    def make_hosts(self):
        self.nodes = [self.make_host(name, number) for number, name in enumerate(NAMES, 1)]

    def plug(self, host):
        Place().ip(f"link set eth{NAMES.index(host.name)} netns {host.holder.pid} name eth0")
        self.give_addresses(host)

    def start_runtimes(self, nodes):
        super().start_runtimes(nodes)
        networks.load_image(self, f"{self.shared}/weft.tar")

    def start_control_plane(self):
        """It runs outside."""

    def wait_registered(self, nodes):
        """The test waits, because its kubectl is not emulated."""


def run_nodes(shared, elsewhere):
    Place().run("modprobe", "virtio_net")
    with Nodes(shared, elsewhere) as kube:
        print(f"Linux {os.uname().release}: {STARTED}", flush=True)
        sys.stdout = sys.stderr  # The test reads no further, and the logs must be seen.
        os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOWAIT)
        for node in kube.nodes:
            node.assert_daemons_run()


if __name__ == "__main__":
    run_nodes(sys.argv[1], json.loads(sys.argv[2]))
