# SPDX-License-Identifier: Apache-2.0
"""The chart on k3s and MicroK8s. To save a cluster, the first also serves for what
docs/operate tells an operator to type.

The distributions are fakes: plain nodes with their pod range, CNI directories and links to plugins.
The Services have k3s' range throughout. Kubernetes, containerd and the plugins are real."""

import json
import re

import pytest

from wefttest import NotYet, traffic, wait_until
from wefttest.kube import chart, components, containerd, kubectl, networks, pods, sample, weft
from wefttest.kube.chart import DISTRIBUTIONS, SNAP
from wefttest.kube.kubernetes import PLUGINS, STANDARD_PLUGINS, WAIT_S, Kubernetes
from wefttest.kube.pods import HOST_PORT
from wefttest.kube.workloads import install_dns

pytestmark = [pytest.mark.slow, pytest.mark.time_limit(900)]

K3S, MICROK8S = DISTRIBUTIONS["k3s"], DISTRIBUTIONS["microk8s"]
WEB, DB = f"{sample.NAMESPACE}/web", f"{sample.NAMESPACE}/db"
# Checks of doctor that a container cannot make; the last, because a node here is a namespace.
UNSEEN = {("pods", "unseen"), ("managers", "unseen"), ("neighbours", "unseen")}


@pytest.fixture(scope="module")
def kube():
    chart.helm_directory()  # Without helm, skip before a cluster starts.
    with Kubernetes(2, services=K3S.services, weft_namespace="kube-system") as made:
        weft.load_image(made)
        yield made


def put_plugins(node, directory):
    node.run("mkdir", "-p", directory)
    node.run("cp", *(f"{PLUGINS}/{name}" for name in STANDARD_PLUGINS), directory)


def imitate_k3s(node):
    """Without flannel it uses the usual directory, but puts no plugin there."""
    node.run("rm", "-r", "/opt/cni")


def imitate_microk8s(node):
    """`current` links to a revision. The plugins link into the snap; here that is in /opt, because
    a host's / is read-only."""
    snap = "/opt/snap/microk8s/current/opt/cni/bin"
    put_plugins(node, snap)
    node.run("sh", "-ec", f"""rm -r /opt/cni /etc/cni
                              mkdir -p /var/snap/microk8s/7; ln -s 7 {SNAP}
                              mkdir -p {MICROK8S.conf} {MICROK8S.bin}
                              ln -s {snap}/* {MICROK8S.bin}""")
    node.write(containerd.CONFIG, containerd.config().replace(networks.CNI_BIN, MICROK8S.bin)
               .replace(networks.CONFLISTS, MICROK8S.conf))
    node.daemons["containerd"].restart()


def footprint(node, facts):
    files = node.run("find", f"{facts.conf}/", f"{facts.bin}/", "/var/lib/weft", "/run/weft",
                     "-mindepth", "1", check=False).stdout
    return {**node.state(), "files": sorted(files.split()),
            "has_table": "weft" in node.run("nft", "list", "tables")}


def installed(kube, helm, name, imitate, **values):
    """The body of a fixture. It yields the sample application, and in the end checks the reset."""
    facts = DISTRIBUTIONS[name]
    for node in kube.nodes:
        imitate(node)
    before = [footprint(node, facts) for node in kube.nodes]
    kube.switch_proxy("iptables", facts.pods)
    wait_until(lambda: all(facts.pods in node.run("iptables-save") for node in kube.nodes), WAIT_S,
               "kube-proxy's new rules")
    helm.install(**values)
    kube.wait_nodes_ready()
    yield sample.Sample(kube, HOST_PORT)
    kube.kubectl("-n", sample.NAMESPACE, "delete", "pod", "--all", "--grace-period=1")
    helm.reset()
    assert [footprint(node, facts) for node in kube.nodes] == before


def assert_pods_work(kube, app, facts):
    app.assert_in_range(facts.pods)
    sample.wait_served(app.web, app.db.address)
    app.wait_sources_kept()
    assert pods.http(kube.outside, app.db.node.address, HOST_PORT) == "db"


def assert_healthy(kube):
    weft.wait_well(kube)
    for pod in weft.agent_pods(kube).values():
        done = weft.weftctl(kube, "doctor", "-v", "-o", "json", pod=pod)
        found = [one for one in json.loads(done.stdout)["findings"] if one["level"] != "well"]
        assert {(one["check"], one["level"]) for one in found} <= UNSEEN, found
        assert done.returncode == 0


def set_cluster_cidr(kube, app, mode, cidr):
    """Returns when kube-proxy keeps or masquerades the source, as follows from that range."""
    def has_effect():
        seen, modes = app.source_seen(app.web), [kube.proxy_modes(node) for node in kube.nodes]
        if modes != [[mode]] * 2 or not all(cidr in node.run(*listing) for node in kube.nodes):
            return NotYet(f"the rules are old, of {modes}")
        return seen and ((seen == app.web.address) == (cidr == K3S.pods) or NotYet(seen))
    listing = (("iptables-save", "-t", "nat") if mode == "iptables" else
               ("nft", "list", "table", "ip", "kube-proxy"))
    kube.switch_proxy(mode, cidr)
    wait_until(has_effect, WAIT_S, f"clusterCIDR {cidr} in {mode}", poll_s=2)


class TestK3s:
    @pytest.fixture(scope="class", autouse=True)
    def app(self, kube):
        yield from installed(kube, chart.HelmShell(kube), "k3s", imitate_k3s,
                             monitoring={"enabled": True})

    def test_pods_work(self, kube, app):
        assert_pods_work(kube, app, K3S)

    def test_pod_reads_the_metrics(self, kube, app):
        for node in kube.nodes:
            assert "\nweft_ready 1\n" in pods.http(app.web, node.address, 6786, "metrics")

    def test_doctor_finds_nothing(self, kube):
        assert_healthy(kube)

    def test_port_forward_shows_the_page(self, kube):
        """kubectl runs on the control plane's host, which has no agent."""
        def get(path):
            return kube.control.run("curl", "-sSf", "--compressed", "-m", "30",
                                    f"http://localhost:6786/{path}")
        weft.wait_well(kube)
        forward = kubectl.popen(kube, "-n", kube.weft_namespace, "port-forward", "ds/weft", "6786")
        try:
            assert "127.0.0.1:6786" in traffic.wait_line(forward, 60, "kubectl port-forward")
            page = get("")
            files = re.findall(r'(?:src|href)="([\w./-]+)"', page)
            assert "<title>" in page and any(name.endswith(".js") for name in files)
            for name in files:
                assert get(name.lstrip("/"))
            verdict = kube.nodes[0].agent.status()["verdict"]
            assert verdict in json.dumps(json.loads(get("status.json")))
        finally:
            traffic.stop(forward)

    def test_status_and_events_cover_all_nodes(self, kube):
        for pod in weft.agent_pods(kube).values():
            status = weft.wait_answer(kube, ["status", "--all"], lambda it: it["code"] == "well",
                                      pod=pod)
            assert sorted(row["name"] for row in status["nodes"]) == ["n1", "n2"]
            weft.wait_answer(kube, ["events", "--all"], pod=pod, condition=lambda it: {
                event["node"] for event in it["events"]} == {"n1", "n2"})

    def test_who_finds_a_pod(self, kube, app):
        for pod in weft.agent_pods(kube).values():
            for question in (app.db.address, DB):
                weft.wait_answer(kube, ["who", question], pod=pod, condition=lambda it: all(
                    value in json.dumps(it) for value in (DB, app.db.address, '"n2"')))

    def test_trace_follows_packets(self, kube, app):
        def arrives_both_ways(trace):
            return trace["verdict"] == (trace["answer"] or {}).get("verdict") == "arrives"

        def is_seen_on_both_nodes(trace):
            passed = {hop["node"] for hop in trace["hops"] if hop["result"] == "ok"}
            return trace["verdict"] == "arrives" and passed >= {"n1", "n2"}
        with traffic.Stream(app.web, app.db):
            for pod in weft.agent_pods(kube).values():
                trace = weft.wait_answer(kube, ["trace", WEB, DB], arrives_both_ways, pod=pod)
                assert "sent in place of the pod" in str(trace["notes"])
                weft.wait_answer(kube, ["trace", WEB, DB, "--watch"], is_seen_on_both_nodes,
                                 pod=pod)

    def test_printed_test_of_pods_passes(self, kube):
        install_dns(kube)
        result = weft.run_pod_test(kube)
        assert result["passed"] > 0 == result["failed"] == result["not_tested"]
        kube.kubectl("-n", "kube-system", "delete", "deploy/coredns", "--cascade=foreground")

    @pytest.mark.parametrize("mode", ["nftables", "iptables"])
    def test_foreign_cluster_cidr_is_named(self, kube, app, mode):
        """It is a warning until a policy needs the client's address."""
        def has_code(status):
            return status["code"] == "cluster-cidr"
        set_cluster_cidr(kube, app, mode, components.POD_RANGE)
        report = weft.wait_answer(kube, ["doctor"], code=3)
        fault, = (one for one in report["findings"] if one["level"] == "fault")
        assert fault["check"] == "kube-proxy"
        assert components.POD_RANGE in fault["what"] and K3S.pods in fault["what"]
        weft.wait_answer(kube, ["status"], has_code)

        kube.apply(sample.admits("from-pods", "db", {"podSelector": {}}))
        wait_until(lambda: not app.source_seen(app.web), WAIT_S, "the Service fails", poll_s=1)
        for pod in weft.agent_pods(kube).values():
            weft.wait_answer(kube, ["status"], has_code, code=3, pod=pod)

        kube.kubectl("-n", sample.NAMESPACE, "delete", "networkpolicy", "from-pods")
        set_cluster_cidr(kube, app, mode, K3S.pods)
        assert_healthy(kube)


class TestMicrok8s:
    @pytest.fixture(scope="class")
    def app(self, kube):
        yield from installed(kube, chart.HelmShell(kube, chart.HELM_3), "microk8s",
                             imitate_microk8s,
                             cni={"confDir": MICROK8S.conf, "binDir": MICROK8S.bin})

    def test_pods_work(self, kube, app):
        assert_pods_work(kube, app, MICROK8S)
