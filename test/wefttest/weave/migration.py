# SPDX-License-Identifier: Apache-2.0
"""The move from Weave Net on plain Linux, for the real Weave and for its stand-in.

Two things are played here. The container runtime reads the first configuration at each ADD and each
DEL, as containerd does. The Service is DNAT rules of kube-proxy's shape. test/system/kube_migrate
has both for real.
"""

import collections
import json
import os
import subprocess

from wefttest import NotYet, traffic, wait_until
from wefttest.weave.weave_standin import CONF_DIR

RANGE, BOTH = "10.48.0.0/12", "10.32.0.0/11"
SWITCH = "00-switch-to-weft.conflist"
FLAGS = ("--range", RANGE, "--cni-conf-dir", CONF_DIR)
CLUSTER_IP, PORT, NODE_PORT = "10.96.0.10", 80, 30080
SERVICE = """table ip kube-proxy; flush table ip kube-proxy
table ip kube-proxy {{
    chain service-web {{
        ip daddr {ip} ip saddr != {cidr} meta mark set 0x4000
        {servers}
    }}
    chain prerouting {{
        type nat hook prerouting priority dstnat
        ip daddr {ip} jump service-web
        fib daddr type local tcp dport {node_port} meta mark set 0x4000 jump service-web
    }}
    chain postrouting {{
        type nat hook postrouting priority srcnat - 1
        meta mark 0x4000 meta mark set 0 masquerade fully-random
    }}
}}
"""


class Load:
    """Requests from one place; none may fail."""

    def __init__(self, place, address, port):
        self.name = f"{place.name} -> {address}:{port}"
        self.process = place.popen(*traffic.python("load"), "ask", address, port,
                                   stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def answers(self):
        """By server, since the last call. All requests begun before this call have ended."""
        os.write(self.process.stdin.fileno(), b"\n")
        report = json.loads(traffic.wait_line(self.process, 60, self.name))
        assert report["failures"] == [], f"failed requests of {self.name}"
        return report["answers"]

    def wait_answers(self, names):
        heard = collections.Counter()

        def all_answered():
            heard.update(self.answers())
            return set(names) <= set(heard) or NotYet(f"only {dict(heard)}")
        self.answers()
        wait_until(all_answered, 60, f"{self.name}: answers of {names}", poll_s=0.2)

    def end(self):
        self.answers()
        traffic.stop(self.process)
        self.process.stdin.close()


def ask(node, *options):
    """`weftctl migrate`, as JSON. For people it must fit a terminal."""
    done = node.run("weftctl", "migrate", *options, "-o", "json", check=False)
    assert done.stdout, f"weftctl migrate on {node.name}: {done.stderr}"
    plan = json.loads(done.stdout)
    assert done.returncode == 3 * (plan["step"] == "repair"), f"exit status with {plan}"
    return plan


def wait_step(node, name, *options):
    def reached():
        plan = ask(node, *options)
        return plan if plan["step"] == name else NotYet(str(plan))
    return wait_until(reached, 90, f"the step '{name}' on {node.name}", poll_s=0.3)


def printed_command(text):
    """What a person copies from the output: the indented lines below "run on ...:"."""
    lines = text[text.index("\nrun on "):].splitlines()[2:]
    end = next((i for i, line in enumerate(lines) if not line.startswith("  ")), len(lines))
    assert all(len(line) <= 80 or "'" in line for line in text.splitlines()), f"too wide:\n{text}"
    return "\n".join(lines[:end])


def stages(plan):
    return {node["name"]: node["stage"] for node in plan["nodes"]}


def write_service(node, addresses, cidr=BOTH):
    """It uses no map: a packet that is in the old rules during the change may find that empty."""
    rules = [f"meta l4proto tcp numgen inc mod {len(addresses) - i} 0 dnat to {address}:{PORT}"
             for i, address in enumerate(addresses)]
    node.nft(SERVICE.format(ip=CLUSTER_IP, cidr=cidr, node_port=NODE_PORT,
                            servers="; ".join(rules)))


class Workload:
    """A server and a client on each node, and a client outside that uses the NodePort of n1."""

    def __init__(self, cluster, weave):
        self.cluster, self.weave = cluster, weave
        self.servers, self.clients, self.processes, self.loads = {}, {}, {}, {}
        self.n_pods = 0
        for node in cluster.nodes:
            self.add_server(node)
        for node in cluster.nodes:
            self.add_client(node)
        self.loads["outside"] = Load(cluster.router, cluster.nodes[0].address, NODE_PORT)

    def first_config(self, node):
        with open(node.root(f"{CONF_DIR}/{min(os.listdir(node.root(CONF_DIR)))}"),
                  encoding="ascii") as f:
            conflist = json.load(f)
        return {**conflist["plugins"][0], "name": conflist["name"],
                "cniVersion": conflist["cniVersion"]}

    def add_pod(self, node, app):
        self.n_pods += 1
        pod, config = node.pod(f"{app}-{self.n_pods}"), self.first_config(node)
        pod.in_weft = config["type"] == "weft"
        if not pod.in_weft:
            return self.weave.attach(pod)
        pod.attach({**config, "args": {"cni": {"namespace": "rig", "labels": [
            {"key": "app", "value": app}]}}})
        self.weave.tell_npc(pod.address)
        return pod

    def remove_pod(self, pod):
        config = self.first_config(pod.node)
        if config["type"] == "weft":
            assert pod.cni("DEL", config)[0] == 0, f"Weft's DEL of {pod.name}"
        elif not pod.in_weft or hasattr(self.weave, "call"):  # the stand-in has no plugin
            self.weave.detach(pod)
        pod.remove_netns()

    def publish(self):
        for node in self.cluster.nodes:
            write_service(node, [pod.address for pod in self.servers.values()])

    def add_server(self, node):
        pod = self.servers[node.name] = self.add_pod(node, "server")
        self.processes[node.name] = traffic.start_server(pod, "load", pod.name, PORT)
        self.publish()

    def add_client(self, node):
        self.clients[node.name] = self.add_pod(node, "client")
        self.loads[node.name] = Load(self.clients[node.name], CLUSTER_IP, PORT)

    def recreate(self, node):
        """A server leaves the Service, and ends when it has no request left."""
        self.loads.pop(node.name).end()
        server = self.servers.pop(node.name)
        self.publish()
        for load in self.loads.values():
            load.answers()
        traffic.stop(self.processes.pop(node.name))
        self.remove_pod(server)
        self.remove_pod(self.clients.pop(node.name))
        self.add_server(node)
        self.add_client(node)
        self.assert_works()

    def assert_works(self):
        for load in self.loads.values():
            load.wait_answers([pod.name for pod in self.servers.values()])
