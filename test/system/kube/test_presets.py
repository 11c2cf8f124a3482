# SPDX-License-Identifier: Apache-2.0
"""The chart's presets for k3s and MicroK8s run in kube-system, and are removed; the second with
Helm 3. To save a cluster, the first also serves operating.py.

The distributions are fakes: plain nodes with their pod range, CNI directories and links to plugins.
The Services have k3s' range throughout. Kubernetes, containerd and the plugins are real."""

import ipaddress

import pytest

from wefttest import step, wait_until
from wefttest.kube import chart, containerd, kubetest, networks, operating, pods, shop, weft
from wefttest.kube.chart import DISTRIBUTIONS, SNAP
from wefttest.kube.kubernetes import PLUGINS, STANDARD_PLUGINS, Kubernetes
from wefttest.place import kernel_state

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(900)]

HOST_PORT = 8099
K3S_DATA = "/var/lib/rancher/k3s/data"


def put_plugins(node, directory):
    node.run("mkdir", "-p", directory)
    node.run("cp", *(f"{PLUGINS}/{name}" for name in STANDARD_PLUGINS), directory)


def imitate_k3s(node):
    """Its plugins are below a hash. The user links them, as the manual says."""
    node.run("rm", "-r", "/opt/cni")
    put_plugins(node, f"{K3S_DATA}/0123abcd/bin")
    node.run("ln", "-s", f"{K3S_DATA}/0123abcd", f"{K3S_DATA}/current")
    node.run("sh", "-ec", chart.block("mkdir -p /opt/cni/bin").partition("k3s ctr")[0])


def imitate_microk8s(node):
    """`current` links to a revision. The plugins link into the snap; here that is in /opt, because
    a machine's / is read-only."""
    facts, snap = DISTRIBUTIONS["microk8s"], "/opt/snap/microk8s/current/opt/cni/bin"
    put_plugins(node, snap)
    node.run("sh", "-ec", f"""rm -r /opt/cni /etc/cni
                              mkdir -p /var/snap/microk8s/7; ln -s 7 {SNAP}
                              mkdir -p {facts.conf} {facts.bin}; ln -s {snap}/* {facts.bin}""")
    node.write(containerd.CONFIG, containerd.config().replace(networks.CNI_BIN, facts.bin)
               .replace(networks.CONFLISTS, facts.conf))
    node.daemons["containerd"].kill()
    node.daemons["containerd"].start()


def state(node, facts):
    files = node.run("find", f"{facts.conf}/", f"{facts.bin}/", "/var/lib/weft", "/run/weft",
                     "-mindepth", "1", check=False).stdout
    return {**kernel_state(node), "files": sorted(files.split()),
            "table": "weft" in node.run("nft", "list", "tables")}


def install(cluster, desk, facts, **values):
    """Returns the pods web and db."""
    cluster.switch_proxy("iptables", facts.pods)
    desk.install(**values)
    networks.wait_ready(cluster)
    db, service = shop.database("n2")
    db["spec"]["containers"][0]["ports"] = [{"containerPort": shop.HTTP_PORT,
                                             "hostPort": HOST_PORT}]
    shop.apply(cluster, *shop.namespace(shop.SHOP), db, service, shop.pod("web", "n1", {}))
    places = shop.places(cluster)
    return places["web"], places["db"]


def check_traffic(cluster, facts, web, db):
    for pod in (web, db):
        assert ipaddress.ip_address(pod.address) in ipaddress.ip_network(facts.pods), (
            f"{pod.name} has {pod.address}")
    shop.wait_served(web, db.address)
    wait_until(lambda: operating.source_seen(cluster, web) == web.address, 60,
               "db sees web's address through its Service", poll_s=1)
    assert (pods.http(cluster.outside, f"http://{db.machine.address}:{HOST_PORT}/hostname") ==
            "db"), "the answer at the hostPort"
    step(f"pods in {facts.pods} talk, also through a Service and a hostPort")


def check_metrics(cluster, web):
    """From a pod, as Prometheus."""
    for node in cluster.nodes:
        said = pods.http(web, f"http://{node.address}:6786/metrics", 20)
        assert "\nweft_ready 1\n" in said, f"/metrics of {node.name}: {said[:300]}"
    step("a pod reads /metrics of each node")


def check_removal(cluster, desk, facts, before):
    cluster.kubectl("-n", shop.SHOP, "delete", "pod", "--all", "--grace-period=1")
    desk.reset()
    assert [state(node, facts) for node in cluster.nodes] == before, "the nodes after the reset"
    step("removed: every node is as before")


def check_k3s(cluster):
    facts, desk = DISTRIBUTIONS["k3s"], chart.Desk(cluster)
    for node in cluster.nodes:
        imitate_k3s(node)
    before = [state(node, facts) for node in cluster.nodes]
    web, db = install(cluster, desk, facts, preset="k3s", monitoring={"enabled": True})
    check_traffic(cluster, facts, web, db)
    check_metrics(cluster, web)
    operating.check_all(cluster, web, db, facts.pods)
    check_removal(cluster, desk, facts, before)


def check_microk8s(cluster):
    facts, desk = DISTRIBUTIONS["microk8s"], chart.Desk(cluster, chart.HELM_3)
    for node in cluster.nodes:
        imitate_microk8s(node)
    before = [state(node, facts) for node in cluster.nodes]
    check_traffic(cluster, facts, *install(cluster, desk, facts, preset="microk8s"))
    check_removal(cluster, desk, facts, before)


def run_steps():
    weft.NAMESPACE = "kube-system"
    chart.helm_directory()
    with kubetest.told(Kubernetes(2, services=DISTRIBUTIONS["k3s"].services)) as cluster:
        weft.load_image(cluster)
        check_k3s(cluster)
        check_microk8s(cluster)


def test_presets():
    kubetest.main(run_steps)
