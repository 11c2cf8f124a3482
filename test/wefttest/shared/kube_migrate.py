# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/kube/test_migrate.py."""

import shlex

from wefttest import NotYet, place, step, wait_until
from wefttest.kube import kubectl, pods, shop, weft
from wefttest.weave.migration import Load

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


def type_in(cluster, command, directory=weft.MANIFESTS):
    step(command.strip())
    function = f'kubectl() {{ {shlex.join(kubectl.command(cluster))} "$@"; }}'
    place.Place().run("sh", "-c", f"{function}\ncd {directory}\n{command}", timeout_s=400)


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
