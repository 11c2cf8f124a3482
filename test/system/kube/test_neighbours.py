# SPDX-License-Identifier: Apache-2.0
"""Weft beside the programs that share a node with it. Each class installs one of them, and says
what is real. They share one cluster of two nodes, to save time."""

import json
import os
import pathlib
import re
import shutil

import pytest

from weftbuild import libraries
from weftbuild.archive import write_image
from wefttest import NotYet, policies, wait_until
from wefttest.kube import cache, components, conda, networks, objects, pods, sample, weft
from wefttest.kube.kubernetes import OUTSIDE, UNDERLAY, WAIT_S, Kubernetes
from wefttest.kube.networks import CNI_BIN, CONFLISTS
from wefttest.kube.pods import HTTP_PORT
from wefttest.kube.sample import NAMESPACE
from wefttest.runtimes import parts

pytestmark = [pytest.mark.search("variants"), pytest.mark.time_limit(900)]

CONFLIST = f"{CONFLISTS}/10-weft.conflist"
SECOND_NETWORKS = {"weft": {"type": "weft", "defaultRoute": False},
                   "bridge": {"type": "bridge", "bridge": "storage", "isGateway": True,
                              "ipam": {"type": "host-local", "subnet": "172.30.0.0/24"}}}
# Checks of doctor that a container cannot make; the last, because a node here is a namespace.
UNSEEN = {("pods", "unseen"), ("managers", "unseen"), ("neighbours", "unseen")}


@pytest.fixture(scope="module")
def kube():
    """The control plane joins Weft, because the API server calls MetalLB's webhook in a pod."""
    with Kubernetes(2) as made:
        made.switch_proxy("iptables", components.POD_RANGE)
        weft.load_image(made)
        weft.install(made, weft.manifest(PLAIN_NODES="on"))
        weft.join_control_plane(made, f"--range={components.POD_RANGE}")
        yield made


@pytest.fixture(scope="module")
def app(kube):
    return sample.Sample(kube)


@pytest.fixture
def admit(kube, app):
    """A function that opens db to one peer alone, until the test ends."""
    yield lambda peer: kube.apply(sample.admits("db", "db", peer))
    kube.kubectl("-n", NAMESPACE, "delete", "networkpolicy", "--all")
    sample.wait_served(app.other, app.db.address)


def load_image(kube, name, files):
    """The first file is the program to start."""
    archive = kube.path("neighbour.tar")
    write_image(archive, name, files, directories={"/tmp": 0o1777}, entrypoint=list(files)[:1])
    networks.load_image(kube, archive)


def manifest(name):
    return pathlib.Path(__file__).with_name("neighbours") / f"{name}.yaml"


def start_pod(kube, name, container, annotations):
    """On n1, while db is on n2."""
    pod = objects.pod(NAMESPACE, name, "n1", {"app": name}, container)
    pod["metadata"]["annotations"] = annotations
    kube.apply(pod)
    kube.wait("condition=Ready", "-n", NAMESPACE, f"pod/{name}")
    return pods.running(kube, NAMESPACE, "-l", f"app={name}")[0]


def wait_refused(client, address, port=HTTP_PORT):
    wait_until(lambda: not pods.try_http(client, address, port), WAIT_S,
               f"{client.name} is refused at {address}")


def restart_agents(kube):
    kube.kubectl("-n", "weft", "rollout", "restart", "ds/weft")
    weft.wait_rolled_out(kube)


def assert_healthy(kube):
    for pod in weft.agent_pods(kube).values():
        weft.wait_answer(kube, ["status"], lambda status: weft.is_well(status, len(kube.hosts)),
                         pod=pod)
        done = weft.weftctl(kube, "doctor", "-v", "-o", "json", pod=pod)
        found = [one for one in json.loads(done.stdout)["findings"] if one["level"] != "well"]
        assert {(one["check"], one["level"]) for one in found} <= UNSEEN, found
        assert done.returncode == 0


class TestK3s:
    """Imitated: neither Debian nor conda-forge has k3s, and it needs Go modules that we cannot get.
    As there, kube-proxy and the Nodes have the pods' range, and no ConfigMap names it.
    test_distributions.py imitates its directories."""

    def test_weft_finds_the_range(self, app):
        app.assert_in_range(components.POD_RANGE)
        app.wait_sources_kept()


class TestMetalLB:
    """The real controller, webhook and speakers in layer 2 mode, from MetalLB's own manifest."""

    ADDRESSES = {"Cluster": f"{UNDERLAY}.200", "Local": f"{UNDERLAY}.201"}

    @pytest.fixture(scope="class", autouse=True)
    def metallb(self, kube, app):
        theirs = pathlib.Path(cache.neighbour(cache.metallb(), "metallb-native.yaml"))
        for name, program in re.findall(r"image: (\S+/(\w+):\S+)", theirs.read_text()):
            load_image(kube, name, {f"/{program}": str(theirs.with_name(program))})
        kube.kubectl("apply", "-f", theirs)
        for name in ("deploy/controller", "ds/speaker"):
            kube.wait_rolled_out("metallb-system", name)

        def is_accepted():
            done = kube.kubectl("apply", "-f", manifest("metallb"), check=False)
            return done.returncode == 0 or NotYet(done.stderr)
        wait_until(is_accepted, WAIT_S, "MetalLB's webhook accepts the pools", poll_s=1)
        for mode, address in self.ADDRESSES.items():
            kube.apply(objects.service(NAMESPACE, mode.lower(), [objects.port(HTTP_PORT)], "db",
                                       type="LoadBalancer", loadBalancerIP=address,
                                       externalTrafficPolicy=mode))
            sample.wait_served(kube.outside, address)

    def test_cluster_mode_crosses_to_the_other_node(self, kube, app):
        address = self.ADDRESSES["Cluster"]
        entry, = kube.outside.json("ip", "-j", "neigh", "show", address)
        assert entry["lladdr"] == kube.node("n1").run("cat", "/sys/class/net/eth0/address").strip()
        pods.assert_large_answer(kube.outside, address)

    def test_local_mode_keeps_the_source(self, kube):
        assert pods.source_seen(kube.outside, self.ADDRESSES["Local"]) == OUTSIDE

    @pytest.mark.parametrize("mode", ADDRESSES)
    def test_pods_and_nodes_reach_the_address(self, kube, app, mode):
        for client in (app.web, app.db, *kube.nodes):
            sample.wait_served(client, self.ADDRESSES[mode])

    @pytest.mark.parametrize("mode", ADDRESSES)
    def test_policy_judges_the_outside_host(self, kube, app, admit, mode):
        """In the mode Cluster, kube-proxy masquerades the client, so a policy sees n1."""
        address = self.ADDRESSES[mode]
        source = OUTSIDE if mode == "Local" else kube.node("n1").address
        admit(policies.block(f"{UNDERLAY}.0/24", f"{source}/32"))
        wait_refused(kube.outside, address)
        admit(policies.block(f"{source}/32"))
        sample.wait_served(kube.outside, address)
        assert not pods.try_http(app.other, app.db.address)

    def test_weft_is_healthy(self, kube):
        assert_healthy(kube)


class TestIngress:
    """The real Traefik, in a pod on n1 with a host port."""

    @pytest.fixture(scope="class", autouse=True)
    def address(self, kube, app):
        program = os.path.join(conda.programs("traefik", conda.TRAEFIK), "traefik")
        # It needs the loader but no library, and then ldd does not name the loader.
        loader = {path: path for path in libraries.needed_by(["/bin/true"])}
        load_image(kube, "weft.test/traefik:1", {"/traefik": program, **loader})
        kube.kubectl("apply", "-f", manifest("traefik"))
        sample.wait_served(kube.outside, kube.node("n1").address)
        return kube.node("n1").address

    def test_controller_sees_the_client(self, kube, address):
        assert pods.http(kube.outside, address, path="header?key=X-Forwarded-For") == OUTSIDE

    def test_large_answer_passes(self, kube, address):
        pods.assert_large_answer(kube.outside, address)

    def test_policy_admits_only_the_controller(self, kube, app, admit, address):
        admit(policies.pods(app="web"))
        wait_refused(kube.outside, address)
        admit(policies.pods(app="traefik"))
        sample.wait_served(kube.outside, address)
        assert not pods.try_http(app.web, app.db.address)


class TestMultus:
    """The real thin plugin, which reads its networks from the API server. Its installer is
    imitated: like that, we copy Weft's list into a configuration that sorts first."""

    CONFIG = f"{CONFLISTS}/00-multus.conf"
    PREFIX = "k8s.v1.cni.cncf.io"

    @pytest.fixture(scope="class", autouse=True)
    def multus(self, kube, app):
        program = os.path.join(parts.built("multus"), "multus")
        kube.kubectl("apply", "-f", manifest("multus"))
        kube.wait("condition=Established", "-f", manifest("multus"))
        for node in kube.nodes:
            shutil.copy(program, node.root(CNI_BIN))
            networks.install_bridge_plugins(node)
            ours = json.loads(node.run("cat", CONFLIST))
            node.write(self.CONFIG, json.dumps({
                "cniVersion": ours["cniVersion"], "name": "multus-cni-network", "type": "multus",
                "capabilities": ours["plugins"][0]["capabilities"], "delegates": [ours],
                "kubeconfig": f"{components.PKI}/admin.conf"}))
        yield
        for node in kube.nodes:
            node.run("rm", self.CONFIG)

    @pytest.fixture(scope="class", params=SECOND_NETWORKS)
    def pod(self, request, kube, multus):
        name = request.param
        config = {"cniVersion": "1.0.0", "name": f"second-{name}", **SECOND_NETWORKS[name]}
        kube.apply({"apiVersion": "k8s.cni.cncf.io/v1", "kind": "NetworkAttachmentDefinition",
                    "metadata": {"name": name, "namespace": NAMESPACE},
                    "spec": {"config": json.dumps(config)}})
        made = start_pod(kube, name, objects.container(*objects.SERVE),
                         {f"{self.PREFIX}/networks": name})
        yield made
        kube.kubectl("-n", NAMESPACE, "delete", "pod", name)
        wait_until(lambda: all(record["ip"] != made.address and record["ifname"] == "eth0"
                               for record in made.node.agent.status("pods")["pods"]),
                   WAIT_S, "Weft has removed the pod's interfaces")

    def test_both_interfaces_work(self, kube, app, pod):
        annotations = kube.get("-n", NAMESPACE, "pod", pod.name)["metadata"]["annotations"]
        first, second = json.loads(annotations[f"{self.PREFIX}/network-status"])
        assert (first["interface"], first["ips"]) == ("eth0", [pod.address])
        assert second["interface"] == "net1"
        assert pods.source_seen(pod, app.db.address) == pod.address
        assert pods.http(pod, app.service) == "db"
        client = app.db if pod.name == "weft" else pod.node
        assert wait_until(lambda: pods.try_http(client, second["ips"][0]), WAIT_S,
                          "an answer on net1") == pod.name

    def test_weft_is_healthy(self, kube, pod):
        restart_agents(kube)  # or they would see Multus' file only within a minute
        assert_healthy(kube)


class TestIstio:
    """The real installer and CNI plugin, in sidecar mode. There is no istiod, and agnhost imitates
    the proxy. The installer is paused after its work, or it would repair what Weft breaks."""

    INBOUND_PORT = 15006  # of the proxy

    @pytest.fixture(scope="class", autouse=True)
    def entries(self, kube, app):
        """Those that Istio has added to the list of each node."""
        load_image(kube, "weft.test/istio:1",
                   {"/install-cni": cache.neighbour(cache.istio(), "install-cni"),
                    f"{CNI_BIN}/istio-cni": cache.neighbour(cache.istio(), "istio-cni")})
        kube.kubectl("apply", "-f", manifest("istio"))
        kube.wait_rolled_out("kube-system", "ds/istio-cni-node")
        for node in kube.nodes:
            node.agent.signal_in_pod("STOP", "install-cni")
            node.run("rm", "/run/istio-cni/log.sock")  # or the plugin waits for it at each line
        found = self.chained(kube)
        assert [[entry["type"] for entry in added] for added in found] == [["istio-cni"]] * 2
        return found

    def plugins(self, kube):
        return [json.loads(node.run("cat", CONFLIST))["plugins"] for node in kube.nodes]

    def chained(self, kube):
        return [plugins[1:] for plugins in self.plugins(kube)]

    def assert_new_pod_is_in_the_mesh(self, kube, app, name):
        """Nothing listens on the port that db dials: only Istio's rules lead to the proxy."""
        proxy = objects.container("/agnhost", "netexec", f"--http-port={self.INBOUND_PORT}",
                                  name="istio-proxy")
        pod = start_pod(kube, name, proxy, {"sidecar.istio.io/status": "{}"})
        assert wait_until(lambda: pods.try_http(app.db, pod.address), WAIT_S, "the proxy") == name

    def test_pod_joins_the_mesh(self, kube, app):
        self.assert_new_pod_is_in_the_mesh(kube, app, "first")

    def test_entry_survives_a_restart(self, kube, app, entries):
        restart_agents(kube)
        assert self.chained(kube) == entries
        self.assert_new_pod_is_in_the_mesh(kube, app, "restarted")

    def test_entry_survives_a_change_of_wefts_own(self, kube, app, entries):
        kube.kubectl("-n", "weft", "set", "env", "ds/weft", "-c", "weftd",
                     "WEFT_POD_ANNOTATIONS=on")
        weft.wait_rolled_out(kube)
        for ours, *_ in self.plugins(kube):
            assert "io.kubernetes.cri.pod-annotations" in ours["capabilities"]
        assert self.chained(kube) == entries
        self.assert_new_pod_is_in_the_mesh(kube, app, "changed")

    def test_weft_is_healthy(self, kube):
        assert_healthy(kube)
