# SPDX-License-Identifier: Apache-2.0
"""Pods on every node of a cluster: CoreDNS, the servers of manifests/workloads.yaml, and pods that
do nothing."""

import itertools
import pathlib

from wefttest import NotYet, wait_until
from wefttest.kube import cache, components, kubectl, objects, pods
from wefttest.kube.kubernetes import WAIT_S

NAMESPACE = "workloads"
MANIFESTS = pathlib.Path(cache.HERE, "manifests")


def dns_manifest(kube):
    address = components.service_address(kube.services, components.DNS_HOST)
    return (MANIFESTS / "coredns.yaml").read_text().replace("10.96.0.10", address)


def install_dns(kube):
    kube.kubectl("apply", "-f", "-", stdin=dns_manifest(kube))
    kube.wait_rolled_out("kube-system", "deploy/coredns")


class Workloads:
    """Starts them, and waits until their Services work.

    web      six pods behind the NodePort `web`, and behind `sticky`
    clients  a pod on each node, by the node's name
    one      a single pod on n2, behind the NodePort `one` with externalTrafficPolicy Local
    """

    def __init__(self, kube):
        self.kube = kube
        kube.kubectl("create", "namespace", NAMESPACE)
        self.kubectl("apply", "-f", MANIFESTS / "workloads.yaml")
        install_dns(kube)
        for name in ("deploy/web", "ds/client", "deploy/one", "deploy/hostport"):
            kube.wait_rolled_out(NAMESPACE, name)
        self.find_pods()
        self.wait_services()

    def kubectl(self, *argv, **how):
        return self.kube.kubectl("-n", NAMESPACE, *argv, **how)

    def exec(self, pod, *argv):
        return self.kubectl("exec", pod.name, "--", *argv)

    def pods_of(self, app):
        return pods.running(self.kube, NAMESPACE, "-l", f"app={app}")

    def find_pods(self):
        """Call it again after pods were replaced."""
        self.clients = {pod.node.name: pod for pod in self.pods_of("client")}
        self.web = self.pods_of("web")
        self.one, = self.pods_of("one")

    def client_pairs(self):
        return list(itertools.product(self.clients.values(), repeat=2))

    def service(self, name):
        return self.kube.get("-n", NAMESPACE, "service", name)["spec"]

    def cluster_ip(self, name):
        return self.service(name)["clusterIP"]

    def node_port(self, name):
        return self.service(name)["ports"][0]["nodePort"]

    def wait_services(self):
        """Until every node has kube-proxy's rules of the current mode, and of no other."""
        def serves(node):
            modes = self.kube.proxy_modes(node)
            if modes != [self.kube.proxy_mode]:
                return NotYet(f"the rules are of {modes}")
            return pods.try_http(node, address, 80)
        address = self.cluster_ip("web")
        for node in self.kube.nodes:
            wait_until(lambda: serves(node), WAIT_S, f"Services on {node.name}",
                       [node.daemons["kube-proxy"].process])

    def use_proxy(self, mode, pod_range=""):
        if mode != self.kube.proxy_mode:
            self.kube.switch_proxy(mode, pod_range)
            self.wait_services()

    def assert_clients_connect(self):
        """Each reaches each, and keeps its source address."""
        pairs = self.client_pairs()
        seen = pods.in_parallel(lambda a, b: pods.source_seen(a, b.address), pairs)
        assert seen == [a.address for a, _ in pairs]


# ---- pods that do nothing

def watch_idle_pods(kube):
    return kubectl.Watch(kube, "pods", "-l", "app=idle")


def exactly_running(count, old_uids=frozenset()):
    """A condition for a Watch: so many pods run, and there is no other, and no old one."""
    def condition(found):
        old = [pod for pod in found if pod["metadata"]["uid"] in old_uids]
        running = list(filter(pods.is_running, found))
        if len(running) == len(found) == count and not old:
            return running
        return NotYet(f"{len(running)} run, {len(old)} old ones are left, {len(found)} in all")
    return condition


def start_idle_pods(kube, count):
    """In the namespace default. Returns their objects when all run."""
    kube.apply(objects.workload("Deployment", "default", "idle", objects.container(), count,
                                terminationGracePeriodSeconds=1))
    with watch_idle_pods(kube) as watch:
        return watch.until(exactly_running(count), WAIT_S, f"{count} pods run")


def end_idle_pods(kube):
    kube.kubectl("delete", "deployment", "idle")
    with watch_idle_pods(kube) as watch:
        watch.until(lambda found: not found or NotYet(f"{len(found)} are left"), WAIT_S,
                    "no pod is left")
