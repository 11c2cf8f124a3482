# SPDX-License-Identifier: Apache-2.0
"""A dual-stack cluster, with the one change to the manifest that the manual names: pods have two
addresses, and IPv6 and dual-stack Services work across nodes, with kube-proxy in both modes.
`weftctl test --pods` agrees."""

import json

import pytest

from wefttest import NotYet, build_directory, step, wait_until
from wefttest.kube import kubetest, pods, weft
from wefttest.kube.kubernetes import OUTSIDE6, Kubernetes, address6
from wefttest.kube.suite import BIG, BIG_BYTES, Suite
from wefttest.shared.kube_dual import install, url, weftctl_test

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(400)]

SERVICES = (("six", "web", "SingleStack", ["IPv6"]),
            ("both", "web", "RequireDualStack", ["IPv4", "IPv6"]),
            ("one-six", "one", "SingleStack", ["IPv6"]))


def add_services(suite):
    for name, app, policy, families in SERVICES:
        suite.kubectl("apply", "-f", "-", stdin=json.dumps({
            "apiVersion": "v1", "kind": "Service", "metadata": {"name": name},
            "spec": {"type": "NodePort", "selector": {"app": app}, "ipFamilyPolicy": policy,
                     "ipFamilies": families, "ports": [{"port": 80, "targetPort": 8080}]}}))


def ip6(pod):
    return pod.pod["status"]["podIPs"][1]["ip"]


def seen_by(server, place, address, port):
    seen = pods.http(place, url(address, port, "clientip")).rpartition(":")[0].strip("[]")
    return seen, f"{place.name} as {server.name} sees it"


def two_addresses(suite):
    for pod in (*suite.web, *suite.clients.values()):
        told = [p["ip"] for p in pod.pod["status"]["podIPs"]]
        listed = [[p["ip"], p["ip6"]] for p in weft.ask(pod.machine, "pods")["pods"]]
        assert told in listed, f"Kubernetes has {told} for {pod.name}, and Weft has {listed}"
    for node in suite.cluster.nodes:
        assert weft.ask(node, "status")["warnings"] == [], f"warnings of {node.name}"


def pod_to_pod(suite):
    big = "shell?cmd=" + BIG.replace(" ", "%20").replace("|", "%7C")
    for a, b in suite.pairs():
        seen, what = seen_by(b, a, ip6(b), 8080)
        assert seen == ip6(a), what
        assert len(pods.http(a, url(ip6(b), 8080, big), 10)) > BIG_BYTES, "a large answer is cut"


def nodes_and_outside(suite):
    for pod in suite.clients.values():
        for node in suite.cluster.nodes:
            pods.http(node, url(ip6(pod), 8080, "hostname"))
        pod.run("ping", "-c", "1", "-W", "5", OUTSIDE6)


def reach_all(suite, place, address, port):
    """kube-proxy takes its time, so no answer is no failure yet."""
    missing = {pod.name for pod in suite.web}

    def all_answered():
        done = place.run("curl", "-s", "-m", "1", url(address, port, "hostname"), check=False)
        missing.discard(done.stdout)
        return not missing or NotYet(f"no answer of {sorted(missing)}")
    wait_until(all_answered, 60, f"{place.name} -> {address} port {port}")


def cluster_ips(suite):
    addresses = [address for name in ("six", "both")
                 for address in suite.get("service", name)["spec"]["clusterIPs"]]
    assert [":" in address for address in addresses] == [True, False, True], "IPv6 among them"
    suite.all_of(reach_all, [(suite, place, address, 80) for address in addresses
                             for place in (*suite.clients.values(), *suite.cluster.nodes)])


def node_ports(suite):
    _, port = suite.service("both")
    suite.all_of(reach_all, [(suite, suite.cluster.outside, address, port)
                             for node in suite.cluster.nodes
                             for address in (node.address, address6(node))])


def one_pod(suite):
    address, _ = suite.service("one-six")
    client = suite.clients["n1"]
    seen, what = seen_by(suite.one, client, address, 80)
    assert seen == ip6(client), what
    assert pods.http(suite.one, url(address, 80, "hostname")) == suite.one.name, "hairpin"


def host_port(suite):
    pods.http(suite.cluster.outside, url(address6(suite.cluster.node("n1")), 8099, "hostname"))


def run_steps():
    with kubetest.told(Kubernetes(2, "iptables", build_directory(), dual=True)) as cluster:
        install(cluster)
        suite = Suite(cluster)
        suite.install()
        add_services(suite)
        step("the workloads are ready")
        for check in (two_addresses, pod_to_pod, nodes_and_outside, host_port, weftctl_test):
            suite.check(check.__name__, check, suite)
        for mode in ("iptables", "nftables"):
            if mode != cluster.proxy_mode:
                cluster.switch_proxy(mode)
                suite.wait_services()
            for check in (cluster_ips, node_ports, one_pod):
                suite.check(f"{mode}: {check.__name__}", check, suite)
        suite.end()


def test_dual():
    kubetest.main(run_steps)
