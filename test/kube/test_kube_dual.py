#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=kube-dual time=400 needs=root tier=long
"""A dual-stack cluster, with the one change to the manifest that the manual names: pods have two
addresses, and IPv6 and dual-stack Services work across nodes, with kube-proxy in both modes.
`weftctl test --pods` agrees."""

import json
import shlex
import subprocess

import kubectl
import kubetest
import pods
import weft
from check import build_directory, must, must_equal, step
from cluster import OUTSIDE6, Cluster, address6
from space import NotYet, wait_until
from suite import BIG, BIG_BYTES, Suite

SERVICES = (("six", "web", "SingleStack", ["IPv6"]),
            ("both", "web", "RequireDualStack", ["IPv4", "IPv6"]),
            ("one-six", "one", "SingleStack", ["IPv6"]))


def install(cluster, families="v4,v6"):
    with open(weft.MANIFEST, encoding="ascii") as f:
        text = f.read().replace('FAMILIES, value: "v4"', f'FAMILIES, value: "{families}"')
    with open(cluster.path("weft.yaml"), "w", encoding="ascii") as copy:
        copy.write(text)
    weft.load_image(cluster)
    weft.install(cluster, copy.name)


def add_services(suite):
    for name, app, policy, families in SERVICES:
        suite.kubectl("apply", "-f", "-", stdin=json.dumps({
            "apiVersion": "v1", "kind": "Service", "metadata": {"name": name},
            "spec": {"type": "NodePort", "selector": {"app": app}, "ipFamilyPolicy": policy,
                     "ipFamilies": families, "ports": [{"port": 80, "targetPort": 8080}]}}))


def ip6(pod):
    return pod.pod["status"]["podIPs"][1]["ip"]


def url(address, port, path):
    return f"http://[{address}]:{port}/{path}" if ":" in address else \
        f"http://{address}:{port}/{path}"


def seen_by(server, place, address, port):
    seen = pods.http(place, url(address, port, "clientip")).rpartition(":")[0].strip("[]")
    return seen, f"{place.name} as {server.name} sees it"


def two_addresses(suite):
    for pod in (*suite.web, *suite.clients.values()):
        told = [p["ip"] for p in pod.pod["status"]["podIPs"]]
        listed = [[p["ip"], p["ip6"]] for p in weft.ask(pod.machine, "pods")["pods"]]
        must(told in listed, f"Kubernetes has {told} for {pod.name}, and Weft has {listed}")
    for node in suite.cluster.nodes:
        must_equal(weft.ask(node, "status")["warnings"], [], f"warnings of {node.name}")


def pod_to_pod(suite):
    big = "shell?cmd=" + BIG.replace(" ", "%20").replace("|", "%7C")
    for a, b in suite.pairs():
        seen, what = seen_by(b, a, ip6(b), 8080)
        must_equal(seen, ip6(a), what)
        must(len(pods.http(a, url(ip6(b), 8080, big), 10)) > BIG_BYTES, "a large answer is cut")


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
    must_equal([":" in address for address in addresses], [True, False, True], "IPv6 among them")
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
    must_equal(seen, ip6(client), what)
    must_equal(pods.http(suite.one, url(address, 80, "hostname")), suite.one.name, "hairpin")


def host_port(suite):
    pods.http(suite.cluster.outside, url(address6(suite.cluster.node("n1")), 8099, "hostname"))


def weftctl_test(suite, families=2):
    """As an operator does it: the agent's container prints a command, and a shell runs that."""
    cluster = suite.cluster
    done = cluster.kubectl("-n", "weft", "exec", "ds/weft", "-c", "weftd", "--", "weftctl", "test",
                           "--pods", check=False)
    must(done.returncode and "kubectl -n weft run" in done.stdout, f"no command in {done}")
    command = done.stdout[done.stdout.index("kubectl -n weft run"):].partition("</dev/null")[0]
    function = f'kubectl() {{ {shlex.join(kubectl.command(cluster))} "$@"; }}'
    script = f"{function}\n{command} -o json </dev/null"
    done = subprocess.run(["sh", "-ec", script], capture_output=True, text=True, timeout=300,
                          check=False)
    must(done.returncode == 0 and "{" in done.stdout, f"the printed command: {done}")
    said, _ = json.JSONDecoder().raw_decode(done.stdout[done.stdout.index("{"):])
    # The other node and a pod there, in each family and two sizes; a Service; DNS.
    must_equal((said["passed"] - weft.ask(cluster.nodes[0], "test")["passed"], said["not_tested"]),
               (4 * families + 2, 0), f"checks of pods in {said}")
    must_equal(len(cluster.get("pods", "-n", "weft")["items"]), 2, "pods of Weft afterwards")
    said = weft.ask(cluster.nodes[0], "test", "--pods")
    must_equal(said["not_tested"], 2, f"what a node cannot test by itself, in {said}")


def test():
    with kubetest.told(Cluster(2, "iptables", build_directory(), dual=True)) as cluster:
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


if __name__ == "__main__":
    kubetest.main(test)
