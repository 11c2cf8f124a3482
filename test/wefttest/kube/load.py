# SPDX-License-Identifier: Apache-2.0
"""A Service under constant requests, none of which may fail while nodes change their network. The
clients are a host outside, and the pods of a DaemonSet that have a hostPort, as those of an ingress
controller do."""

import contextlib

from wefttest import NotYet, policies, wait_until
from wefttest.kube import objects, pods
from wefttest.kube.kubernetes import WAIT_S
from wefttest.kube.pods import HOST_PORT, HTTP_PORT
from wefttest.weave.migration import Load

NODE_PORT = 30080
PROBE = {"tcpSocket": {"port": HTTP_PORT}, "periodSeconds": 2, "timeoutSeconds": 9}
OBJECTS = [
    # A server outlives its endpoint, or any drain would lose requests.
    objects.workload("Deployment", "default", "web", objects.container(
        *objects.SERVE, readinessProbe=PROBE, lifecycle={"preStop": {"sleep": {"seconds": 10}}}),
        replicas=3),
    {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": "web"},
     "spec": {"minAvailable": 1, "selector": policies.select(app="web")}},
    objects.service("default", "web", [objects.port(80, targetPort=HTTP_PORT, nodePort=NODE_PORT)],
                    type="NodePort"),
    objects.workload("DaemonSet", "default", "edge", objects.container(
        *objects.SERVE, readinessProbe=PROBE,
        ports=[{"containerPort": HTTP_PORT, "hostPort": HOST_PORT}]),
        terminationGracePeriodSeconds=1),
]


class LoadedService(contextlib.AbstractContextManager):
    def __init__(self, kube):
        self.kube = kube
        self.clients = {}  # by the name of their host

    def __enter__(self):
        self.kube.apply(*OBJECTS)
        self.assert_serves()
        self.clients["outside"] = Load(self.kube.outside, self.kube.nodes[0].address, NODE_PORT)
        return self

    def __exit__(self, kind, *_):
        if kind is None:
            self.stop()

    def stop(self, *names):
        """Ends the clients on these hosts, or all. Fails if a request has failed."""
        for name in names or list(self.clients):
            self.clients.pop(name).end()

    def assert_serves(self):
        """Every server answers every client. This starts the client of each node that has none."""
        def edges():
            found = pods.running(kube, "default", "-l", "app=edge")
            return found if len(found) == len(kube.nodes) else NotYet("a pod is missing")
        kube = self.kube
        for name in ("deployment/web", "daemonset/edge"):
            kube.wait_rolled_out("default", name)
        address = kube.get("service", "web")["spec"]["clusterIP"]
        servers = [pod.name for pod in pods.running(kube, "default", "-l", "app=web")]
        for edge in wait_until(edges, WAIT_S, "a pod of edge on each node", poll_s=1):
            node = edge.node
            wait_until(lambda: pods.try_http(kube.outside, node.address, HOST_PORT) == edge.name,
                       60, f"the hostPort of {node.name}")
            if node.name not in self.clients:
                wait_until(lambda: pods.try_http(edge, address, 80), WAIT_S,
                           f"the Service on {node.name}")
                self.clients[node.name] = Load(edge, address, 80)
        for client in self.clients.values():
            client.wait_answers(servers)
