#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=kube-migrate time=900 needs=root tier=long
"""From the real Weave Net that WEAVER names to Weft, with the commands that Weft prints, under load
through a Service. A DaemonSet's pods have a hostPort, as an ingress controller's do.

Weave and kube-proxy run as processes of the nodes. So the test ends Weave when its DaemonSet, which
holds only a pause, is deleted, and it restarts kube-proxy instead of editing a ConfigMap.
"""

import json
import os
import re
import shlex
from ipaddress import ip_address, ip_network

import kubetest
import kubectl
import migration
import networks
import pods
import shop
import space
import weave_real
import weft
from check import build_directory, must, must_equal, step
from cluster import Cluster
from migration import Load, printed_command
from networks import CNI_BIN, CONFLISTS
from space import NotYet, wait_until
from weave_standin import RANGE

HOST_PORT, NODE_PORT = 8099, 30080
SERVER = {"name": "it", "image": "weft.test/agnhost:1", "imagePullPolicy": "Never",
          "args": ["netexec", "--http-port=8080", "--udp-port=-1"],
          "readinessProbe": {"tcpSocket": {"port": 8080}, "periodSeconds": 2, "timeoutSeconds": 9}}


def workload(kind, name, container, ns="default", more=None, **spec):
    return {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name, "namespace": ns},
            "spec": {"selector": shop.selects(app=name), **(more or {}), "template": {
                "metadata": {"labels": {"app": name}},
                "spec": {"containers": [container], **spec}}}}


WORKLOADS = [
    # A server outlives its endpoint, or any drain would lose requests.
    workload("Deployment", "web", {**SERVER, "lifecycle": {"preStop": {"sleep": {"seconds": 10}}}},
             more={"replicas": 3}),
    {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": "web"},
     "spec": {"minAvailable": 1, "selector": shop.selects(app="web")}},
    {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"},
     "spec": {"type": "NodePort", "selector": {"app": "web"},
              "ports": [{"port": 80, "targetPort": 8080, "nodePort": NODE_PORT}]}},
    workload("DaemonSet", "edge",
             {**SERVER, "ports": [{"containerPort": 8080, "hostPort": HOST_PORT}]},
             terminationGracePeriodSeconds=1),
]
WEAVE = workload("DaemonSet", "weave-net",
                 {"name": "it", "image": "weft.test/pause:1", "imagePullPolicy": "Never"},
                 "kube-system", hostNetwork=True, terminationGracePeriodSeconds=1)


def type_in(cluster, command, directory=weft.MANIFESTS):
    step(command.strip())
    function = f'kubectl() {{ {shlex.join(kubectl.command(cluster))} "$@"; }}'
    space.Place().run("sh", "-c", f"{function}\ncd {directory}\n{command}", timeout_s=400)


def migrate(cluster, *options):
    return cluster.kubectl("-n", "weft", "exec", "ds/weft", "-c", "weftd", "--", "weftctl",
                           "migrate", *options, check=False).stdout


def wait_step(cluster, name):
    def reached():
        plan = json.loads(migrate(cluster, "-o", "json") or '{"step": "no answer"}')
        return plan if plan["step"] == name else NotYet(str(plan))
    return wait_until(reached, 120, f"the step '{name}'", poll_s=1)


def install_weft(cluster):
    """The manifest as it is has Weave's range; the agents refuse it, and name the hint."""
    def hint():
        log = cluster.kubectl("-n", "weft", "logs", "ds/weft", "-c", "weftd", check=False).stdout
        return re.search(r"run '(kubectl [^']*)'", log) or NotYet(log)
    cluster.kubectl("apply", "-f", weft.MANIFEST)
    type_in(cluster, wait_until(hint, 120, "the refusal of Weave's range", poll_s=1)[1])
    weft.wait_rolled_out(cluster, 240)


def check_workloads(cluster, loads):
    """Starts the load of each node that has none."""
    for name in ("deployment/web", "daemonset/edge"):
        cluster.kubectl("rollout", "status", name, "--timeout=180s")
    address = cluster.get("service", "web")["spec"]["clusterIP"]
    servers = [pod.name for pod in pods.places(cluster, "default", "-l", "app=web")]

    def edges():
        found = pods.places(cluster, "default", "-l", "app=edge")
        return found if len(found) == len(cluster.nodes) else NotYet("an edge is missing")
    for edge in wait_until(edges, 120, "an edge on each node", poll_s=1):
        url = f"{edge.machine.address}:{HOST_PORT}/hostname"
        wait_until(lambda: cluster.outside.run("curl", "-s", "-m", 2, url, check=False).stdout
                   == edge.name, 30, f"the hostPort of {edge.machine.name}", poll_s=0.5)
        if edge.machine.name not in loads:
            shop_url = f"{address}/hostname"
            wait_until(lambda: edge.run("curl", "-s", "-m", 2, shop_url, check=False).stdout, 60,
                       f"the Service on {edge.machine.name}", poll_s=0.5)
            loads[edge.machine.name] = Load(edge, address, 80)
    for load in loads.values():
        load.wait_answers(servers)


def move_all(cluster, weave, loads):
    for node in cluster.nodes:
        must_equal(wait_step(cluster, "move")["node"], node.name, "the next node")
        text = migrate(cluster)
        print(text)
        loads.pop(node.name).end()
        type_in(cluster, printed_command(text))
        check_workloads(cluster, loads)
        must(all(ip_address(pod.address) in ip_network(migration.RANGE)
                 for pod in pods.places(cluster, "default") if pod.machine is node),
             f"all pods of {node.name} are Weft's")
        step(f"{node.name} has moved; {Load.total} requests so far")
    for command in wait_step(cluster, "remove")["commands"]:
        type_in(cluster, command)
        if "delete daemonset weave-net" in command:
            weave.stop()
    wait_step(cluster, "done")


def test():
    weave_real.weaver()
    with kubetest.told(Cluster(3, build=build_directory())) as cluster:
        weft.load_image(cluster)
        cluster.switch_proxy("iptables", RANGE)
        weave = weave_real.RealWeave(cluster.nodes, False, CONFLISTS, CNI_BIN).install()
        networks.wait_ready(cluster)
        shop.apply(cluster, *WORKLOADS, WEAVE)
        loads = {}
        check_workloads(cluster, loads)
        loads["outside"] = Load(cluster.outside, cluster.nodes[0].address, NODE_PORT)
        step("Weave carries the Service")
        install_weft(cluster)
        must(f",{migration.BOTH}," in wait_step(cluster, "proxy")["commands"][0], "clusterCIDR")
        cluster.switch_proxy("iptables", migration.BOTH)
        move_all(cluster, weave, loads)
        check_workloads(cluster, loads)
        for load in loads.values():
            load.end()
        for node in cluster.nodes:
            must_equal(sorted(os.listdir(node.root(CONFLISTS))),
                       [migration.SWITCH, "10-weft.conflist"], f"the networks of {node.name}")
        step(f"Weave is removed: {Load.total} requests, none failed")


if __name__ == "__main__":
    kubetest.main(test)
