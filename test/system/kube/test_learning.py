# SPDX-License-Identifier: Apache-2.0
"""Follows docs/guides/flows.md in Kubernetes. The store runs before the recording begins."""

import json

import pytest

from wefttest import wait_until
from wefttest.journey import store
from wefttest.kube import chart, networks, objects, pods, workloads

pytestmark = [pytest.mark.slow, pytest.mark.shares("kube"), pytest.mark.time_limit(900)]


def start_store(kube):
    store.write_image(kube.path("store.tar"))
    networks.load_image(kube, kube.path("store.tar"))
    workloads.install_dns(kube)
    kube.apply(*objects.namespace("shop"), *objects.namespace("town"),
               objects.pod("town", "visitor", "n1", {"app": "visitor"}, objects.container()))
    for name, (port, command) in store.SERVICES.items():
        container = objects.container("/bin/sh", "-c", command, image=store.IMAGE, readinessProbe={
            "tcpSocket": {"port": port}, "periodSeconds": 1})
        kube.apply(objects.service("shop", name, [objects.port(port)]),
                   objects.workload("Deployment", "shop", name, container,
                                    terminationGracePeriodSeconds=1))
        kube.wait_rolled_out("shop", f"deploy/{name}")


def places(kube):
    return {pod.name.partition("-")[0]: pod for pod in pods.running(kube, "shop")}


def wait_services_forget(kube, gone):
    """A visit that kube-proxy sends to a deleted pod stays in conntrack for two minutes. A later
    visit that happened to get the same port would follow it there."""
    def are_forgotten():
        rules = "".join(node.run("iptables-save", "-t", "nat") for node in kube.nodes)
        return not any(f" {pod.address}:" in rules for pod in gone.values())
    wait_until(are_forgotten, 60, "kube-proxy to forget the old pods")


def test_learn_apply_and_replace_every_pod(shared_kube):
    def read_flows(more=""):
        return json.loads(shell.type(f"kubectl weft flows -n shop -o json {more}"))["flows"]

    kube = shared_kube
    shell = chart.HelmShell(kube)
    start_store(kube)
    front = (pods.wait_running(kube, "town")["visitor"],
             kube.get("service", "proxy", "-n", "shop")["spec"]["clusterIP"], 80)
    first = places(kube)
    store.wait_working(front, first["replica"])
    with store.no_visit_fails(front):
        shell.type("kubectl weft set flows on")
        store.wait_recorded(read_flows)
        print(shell.type("""kubectl weft flows
                            kubectl weft policy learn shop >shop.yaml
                            kubectl weft policy try shop.yaml
                            kubectl apply -f shop.yaml"""))
    for name in store.SERVICES:
        kube.kubectl("-n", "shop", "rollout", "restart", f"deploy/{name}")
        kube.wait_rolled_out("shop", f"deploy/{name}")
    wait_until(lambda: len(kube.get("pods", "-n", "shop")["items"]) == 5, 60, "old pods to end")
    wait_services_forget(kube, first)
    store.wait_working(front, places(kube)["replica"])
    store.assert_none_refused(read_flows("--verdict=refused"), first)
    with store.no_visit_fails(front):
        assert store.open_pairs(places(kube)) == store.NEEDED
    shell.type("kubectl weft set flows off")
