# SPDX-License-Identifier: Apache-2.0
"""The namespace of the tests of network policy: its objects, and connections between its pods."""

import json
import subprocess

from wefttest import traffic, wait_until
from wefttest.kube import pods
from wefttest.kube.networks import CNI_BIN, CONFLISTS

SHOP = "shop"
READY_S = 240
BEAT_PORTS = (7101, 7102, 7103)
HTTP_PORT = 8080


def selects(**labels):
    return {"matchLabels": labels}


def namespace(name, **labels):
    """With the account that a pod needs, for which it would wait otherwise."""
    return [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}},
            {"apiVersion": "v1", "kind": "ServiceAccount",
             "metadata": {"name": "default", "namespace": name}}]


def pod(name, node, labels, *command, ns=SHOP, **spec):
    """Without a command it does nothing."""
    container = {"name": "it", "imagePullPolicy": "Never", "command": command,
                 "image": "weft.test/agnhost:1" if command else "weft.test/pause:1",
                 "terminationMessagePolicy": "FallbackToLogsOnError"}
    return {"apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": name, "namespace": ns, "labels": labels},
            "spec": {"nodeName": node, "restartPolicy": "Never", "containers": [container],
                     "automountServiceAccountToken": False, "terminationGracePeriodSeconds": 0,
                     **spec}}


def policy(name, subject, **spec):
    return {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy",
            "metadata": {"name": name, "namespace": SHOP},
            "spec": {"podSelector": selects(**subject), **spec}}


def admits(name, app, **peer):
    return policy(name, {"app": app}, ingress=[{"from": [peer]}])


def service(app, *ports):
    """`ports`: (number, protocol)."""
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": app, "namespace": SHOP},
            "spec": {"selector": {"app": app}, "ports": [
                {"name": f"p{port}", "port": port, "protocol": protocol}
                for port, protocol in ports]}}


def database(node):
    """The pod db and its Service."""
    return [pod("db", node, {"app": "db"}, "/agnhost", "netexec", f"--http-port={HTTP_PORT}",
                "--udp-port=-1"),
            service("db", (HTTP_PORT, "TCP"), (traffic.STREAM_PORT, "UDP"),
                    *zip(BEAT_PORTS, ("TCP", "TCP", "UDP")))]


def service_address(cluster):
    return cluster.get("service", "db", "-n", SHOP)["spec"]["clusterIP"]


def wait_served(client, address):
    wait_until(lambda: client.run("curl", "-sf", "-m", "1", f"{address}:{HTTP_PORT}/hostname",
                                  check=False).stdout == "db", 60, f"{client.name} reaches db")


def apply(cluster, *objects):
    """Server-side: Kubernetes may make a namespace's account at the same moment."""
    cluster.kubectl("apply", "--server-side", "--force-conflicts", "-f", "-", stdin=json.dumps(
        {"apiVersion": "v1", "kind": "List", "items": objects}))


def places(cluster, ns=SHOP):
    """Name -> place, when all pods run."""
    cluster.kubectl("-n", ns, "wait", "--for=condition=Ready", "pod", "--all",
                    f"--timeout={READY_S}s")
    return {place.name: place for place in pods.places(cluster, ns)}


def call_cni(node, command, netns, **arguments):
    """As the runtime does it; returns the CompletedProcess."""
    conflist = json.loads(node.run("cat", f"{CONFLISTS}/10-weft.conflist"))
    config = {**conflist["plugins"][0], "name": conflist["name"],
              "cniVersion": conflist["cniVersion"]}
    words = ";".join(f"{key}={value}" for key, value in {"IgnoreUnknown": 1, **arguments}.items())
    return node.run(f"{CNI_BIN}/weft", stdin=json.dumps(config), check=False, env={
        "CNI_COMMAND": command, "CNI_CONTAINERID": netns.path.rpartition("/")[2],
        "CNI_NETNS": netns.path, "CNI_IFNAME": "eth0", "CNI_PATH": CNI_BIN, "CNI_ARGS": words})


class End:
    """A running helpers/beats.py."""

    def __init__(self, place, *arguments):
        self.name = f"{place.name} ({' '.join(map(str, arguments))})"
        self.process = place.popen(*traffic.python("beats"), *arguments, stdin=subprocess.PIPE,
                                   stdout=subprocess.PIPE)
        traffic.wait_line(self.process, 30, self.name)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        traffic.stop(self.process)
        self.process.stdin.close()

    def state(self):
        self.process.stdin.write(b"\n")
        self.process.stdin.flush()
        return json.loads(traffic.wait_line(self.process, 30, self.name))
