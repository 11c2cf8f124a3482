# SPDX-License-Identifier: Apache-2.0
"""A small application for a cluster of two nodes: the pod db on n2 behind a Service, and its
clients web and other on n1."""

import ipaddress

from wefttest import NotYet, policies, wait_until
from wefttest.kube import objects, pods
from wefttest.kube.kubernetes import WAIT_S
from wefttest.kube.pods import HTTP_PORT

NAMESPACE = "sample"


def pod(name, node, labels, *command, **spec):
    return objects.pod(NAMESPACE, name, node, labels, objects.container(*command), **spec)


def database(node, *more_ports, host_port=None, **spec):
    """The pod db, and its Service."""
    db = pod("db", node, {"app": "db"}, *objects.SERVE, **spec)
    if host_port:
        db["spec"]["containers"][0]["ports"] = [{"containerPort": HTTP_PORT, "hostPort": host_port}]
    return [db, objects.service(NAMESPACE, "db", [objects.port(HTTP_PORT), *more_ports])]


def admits(name, app, peer):
    """A policy that opens the pods of this app to one peer."""
    return policies.policy(name, {"app": app}, ingress=[policies.rule([peer])], ns=NAMESPACE)


def service_address(kube):
    return kube.get("service", "db", "-n", NAMESPACE)["spec"]["clusterIP"]


def wait_served(client, address):
    wait_until(lambda: (said := pods.try_http(client, address)) == "db" or NotYet(said), WAIT_S,
               f"{client.name} reaches db at {address}")


class Sample:
    """Starts the application, and waits until its pods run."""

    def __init__(self, kube, host_port=None, **spec):
        self.kube = kube
        kube.apply(*objects.namespace(NAMESPACE), *database("n2", host_port=host_port, **spec),
                   pod("web", "n1", {"app": "web"}, "/agnhost", "pause", **spec),
                   pod("other", "n1", {}, **spec))
        found = pods.wait_running(kube, NAMESPACE)
        self.db, self.web, self.other = found["db"], found["web"], found["other"]
        self.service = service_address(kube)

    def source_seen(self, client):
        """The client's address as db sees it through the Service, or NotYet."""
        return pods.client_of(pods.try_http(client, self.service, path="clientip"))

    def assert_in_range(self, pod_range):
        for one in (self.db, self.web, self.other):
            assert ipaddress.ip_address(one.address) in ipaddress.ip_network(pod_range)

    def wait_sources_kept(self):
        for client in (self.web, self.other):
            wait_until(lambda: (seen := self.source_seen(client)) == client.address or NotYet(seen),
                       WAIT_S, f"db sees {client.name}'s address through its Service")

    def wait_dns(self):
        lookup = ("-n", NAMESPACE, "exec", "web", "--", "nslookup",
                  f"db.{NAMESPACE}.svc.cluster.local")
        wait_until(lambda: self.service in self.kube.kubectl(*lookup, check=False).stdout, WAIT_S,
                   "CoreDNS names db's Service", poll_s=1)

    def assert_policy_works(self):
        """Adds a policy that admits only web."""
        self.wait_sources_kept()
        self.kube.apply(admits("from-web", "db", policies.pods(app="web")))
        wait_until(lambda: not self.source_seen(self.other), WAIT_S, "other is refused")
        assert pods.source_seen(self.web, self.service) == self.web.address
