# SPDX-License-Identifier: Apache-2.0
"""The move from Weave Net on plain Linux, for the real Weave and for its stand-in.

Two things are played here. The container runtime reads the first configuration at each ADD and each
DEL, as containerd does. The Service is DNAT rules of kube-proxy's shape. test/kube has both for
real.
"""

import collections
import contextlib
import json
import os
import subprocess

from wefttest import Cluster, NotYet, step, traffic, wait_until
from wefttest.doctors import troubles
from wefttest.policies import block, pods, policy, rule
from wefttest.weave.weave_standin import BIN_DIR, CONF_DIR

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

    total = 0

    def __init__(self, place, address, port):
        self.name = f"{place.name} -> {address}:{port}"
        self.process = place.popen(*traffic.python("load"), "ask", address, port,
                                   stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def answers(self):
        """By server, since the last call. All requests begun before this call have ended."""
        os.write(self.process.stdin.fileno(), b"\n")
        report = json.loads(traffic.wait_line(self.process, 60, self.name))
        assert report["failures"] == [], f"failed requests of {self.name}"
        Load.total += sum(report["answers"].values())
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


def must_refuse(node, words, *argv):
    before = sorted(os.listdir(node.root(CONF_DIR)))
    done = node.run("weftctl", "migrate", *argv, check=False)
    assert done.returncode == 1 and words in done.stderr, f"migrate {argv}: {done}"
    assert sorted(os.listdir(node.root(CONF_DIR))) == before, "files after a refusal"


def write_service(node, addresses, cidr=BOTH):
    """It uses no map: a packet that is in the old rules during the change may find that empty."""
    rules = [f"meta l4proto tcp numgen inc mod {len(addresses) - i} 0 dnat to {address}:{PORT}"
             for i, address in enumerate(addresses)]
    node.nft(SERVICE.format(ip=CLUSTER_IP, cidr=cidr, node_port=NODE_PORT,
                            servers="; ".join(rules)))


@contextlib.contextmanager
def logs_on_failure(rig):
    try:
        yield
    except Exception:
        for node in rig.nodes:
            print(f"--- {node.name}", *node.agent.log_text().splitlines()[-8:], sep="\n")
        raise


class Shop:
    """A server and a client on each node, and a client outside that uses the NodePort of n1."""

    def __init__(self, rig, weave):
        self.rig, self.weave = rig, weave
        self.servers, self.clients, self.processes, self.loads = {}, {}, {}, {}
        self.n_pods = 0
        for node in rig.nodes:
            self.add_server(node)
        for node in rig.nodes:
            self.add_client(node)
        self.loads["outside"] = Load(rig.router, rig.nodes[0].address, NODE_PORT)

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
        for node in self.rig.nodes:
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
        self.must_work()

    def must_work(self):
        for load in self.loads.values():
            load.wait_answers([pod.name for pod in self.servers.values()])


def check_no_fault(rig):
    for node in rig.nodes:
        node.run("weftctl", "status", "--wait", 60, timeout_s=90)
        found = [(f["check"], f["level"], f["command"]) for f in troubles(node)]
        assert ([f for f in found if f[1] == "fault" or f[2]] ==
                [("weave", "note", "weftctl migrate")]), f"doctor on {node.name}"


def check_crossings(shop):
    """n1 is switched and has pods of both networks, n2 has Weave's."""
    old, far, new = shop.servers["n1"], shop.servers["n2"], shop.add_pod(shop.rig.nodes[0], "extra")
    assert new.in_weft and not old.in_weft, "the switch has moved new pods, and only those"
    for a, b in ((new, old), (old, new), (new, far), (far, new)):
        for size in (1400, 3000):  # between the two MTUs, and above both
            wait_until(lambda: not traffic.ping(a, b.address, 1, "-s", size), 10,
                       f"{size} bytes from {a.name} to {b.name}")
    shop.remove_pod(new)


def load_policies(node, *objects):
    node.run("sh", "-c", "cat >/tmp/policies && weftctl policy load --yes /tmp/policies",
             stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))


def check_policies(shop):
    """n1 has moved. A selector admits no pod of Weave's; the manual's policy does."""
    n1, n2, _ = shop.rig.nodes
    vault = shop.add_pod(n1, "vault")
    strict = policy("strict", {"app": "vault"}, ingress=[rule([pods(app="client")])])
    load_policies(n1, strict)
    assert not traffic.ping(shop.clients["n1"], vault.address), "a client in Weft is admitted"
    assert traffic.ping(shop.clients["n2"], vault.address, 1), "a client in Weave is not"
    assert "1 network policy" in ask(n1)["cautions"][0], "migrate warns of that"
    load_policies(n1, strict, policy("moving", {"app": "vault"}, ingress=[rule([block(BOTH)])]))
    assert not traffic.ping(shop.clients["n2"], vault.address), (
        "an ipBlock of both ranges admits it")
    load_policies(n1)
    shop.remove_pod(vault)


def check_way_back(shop, node):
    node.run("weftctl", "migrate", "back")
    assert stages(ask(shop.rig.nodes[2]))[node.name] == "on Weave", "the stage after 'back'"
    shop.recreate(node)
    assert not shop.servers[node.name].in_weft, "new pods go to Weave again"


def move_next(shop, asked):
    plan = wait_step(asked, "move")
    node = next(node for node in shop.rig.nodes if node.name == plan["where"])
    node.run("sh", "-c", printed_command(asked.run("weftctl", "migrate")))
    assert stages(ask(asked))[node.name] == "switched", "the stage after the switch"
    if node is shop.rig.nodes[0]:
        check_crossings(shop)
    shop.recreate(node)
    wait_until(lambda: stages(ask(asked))[node.name] == "moved", 30, f"{node.name} moved",
               poll_s=0.2)
    step(f"{node.name} has moved; {Load.total} requests so far")
    return node


def remove_weave(shop):
    """Weave's own script needs Docker, so `weave stop` is played."""
    for node in shop.rig.nodes:
        wait_step(node, "remove")  # Weave must notice that the node before has stopped
        command = printed_command(node.run("weftctl", "migrate"))
        assert command.startswith("  weave stop &&"), f"the last step: {command}"
        shop.weave.stop(node)
        node.run("sh", "-c", f"weave() {{ :; }}\n{command}",
                 env={"WEFT_CNI_CONF_DIR": CONF_DIR, "WEFT_CNI_BIN_DIR": BIN_DIR})
    wait_step(shop.rig.nodes[0], "done")
    for node in shop.rig.nodes:
        assert troubles(node) == [], f"doctor on {node.name} at the end"


def move_three_nodes(weave_class):
    with Cluster(3, start=False) as rig, logs_on_failure(rig):
        n1, n2, n3 = rig.nodes
        for node in rig.nodes:
            node.sysctl("net/ipv4/conf/all/rp_filter", 1)
        shop = Shop(rig, weave_class(rig.nodes).install())
        shop.must_work()
        step("Weave carries the Service")
        rig.start_agents(FLAGS)
        check_no_fault(rig)
        assert set(stages(ask(n2)).values()) == {"on Weave"}, "Weft's start moves nothing"
        assert move_next(shop, n3) == n1, "the first node"
        print(n2.run("weftctl", "migrate"))
        check_no_fault(rig)
        check_policies(shop)
        step("half moved: no fault, and policies refuse rather than admit")
        check_way_back(shop, move_next(shop, n1))
        step("n2 has gone back")
        assert [move_next(shop, n1), move_next(shop, n1)] == [n2, n3], "the other nodes"
        remove_weave(shop)
        shop.recreate(n2)
        for load in shop.loads.values():
            load.end()
        step(f"Weave is removed: {Load.total} requests, none failed")
