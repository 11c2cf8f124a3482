# SPDX-License-Identifier: Apache-2.0
"""The real Weave Net 2.8.1 on nodes of a rig, started as its Kubernetes manifest starts it.

WEAVER names its program `weaver`; `weaveutil`, which is also its CNI plugin, lies beside that. The
nodes' kernel need not have Open vSwitch, so Weave carries packets in its sleeve; pods get the MTU
of its usual way all the same. Its check for new versions is off. The rules of weave-npc are the
stand-in's, and so is the interface (weave_standin.py).
"""

import json
import os
import shutil
import signal
import subprocess

from wefttest import NotYet, RigError, Skip, wait_until
from wefttest.layout import TOOLS
from wefttest.weave import weave_standin
from wefttest.weave.weave_standin import BIN_DIR, CONF_DIR, CONFLIST, MTU, RANGE, STATE_DIR

API = "http://127.0.0.1:6784"
LOG = "/tmp/weaver.log"
# Weave reads the namespaces of PID 1, and writes to /proc/sys.
OWN_PROC = ("unshare", "--pid", "--fork", "--kill-child", "--mount-proc")


def weaver():
    if not os.environ.get("WEAVER"):
        raise Skip("WEAVER does not name the program weaver of Weave Net 2.8.1")
    return os.environ["WEAVER"]


def find_weaver(pid):
    with open(f"/proc/{pid}/comm", encoding="ascii") as f:
        if f.read() == "weaver\n":
            return pid
    with open(f"/proc/{pid}/task/{pid}/children", encoding="ascii") as f:
        return find_weaver(int(f.read().split()[0]))


class RealWeave:
    def __init__(self, nodes, npc=True, conf_dir=CONF_DIR, bin_dir=BIN_DIR):
        self.nodes, self.npc, self.conf_dir, self.bin_dir = list(nodes), npc, conf_dir, bin_dir
        self.processes = {}
        for path in (weaver(), os.path.join(os.path.dirname(weaver()), "weaveutil")):
            shutil.copy(path, nodes[0].tools)

    def install(self):
        for node in self.nodes:
            node.sysctl("net/ipv4/ip_forward", 1)
            weave_standin.filter_bridges(node)
            weave_standin.add_files(node, self.conf_dir, self.bin_dir)
            node.run("cp", f"{TOOLS}/weaveutil", f"{self.bin_dir}/weave-plugin-2.8.1")
            os.makedirs(node.root(STATE_DIR), exist_ok=True)
            self.start(node)
            if self.npc:
                weave_standin.add_npc(node, "iptables")
        return self

    def ask(self, node, path, method="GET"):
        done = node.run("curl", "-sSf", "-X", method, API + path, check=False, timeout_s=90)
        return NotYet(done.stderr) if done.returncode else done.stdout or "done"

    def launch(self, node):
        names = [f"02:77:00:00:00:{i + 1:02x}" for i in range(len(self.nodes))]
        self.processes[node.name] = node.popen(
            *OWN_PROC, "sh", "-c", f'cd $(mktemp -d); exec "$@" >>{LOG} 2>&1', "-",
            f"{TOOLS}/weaver",
            "--port=6783", "--no-fastdp", f"--mtu={MTU}", "--http-addr=127.0.0.1:6784",
            f"--name={names[self.nodes.index(node)]}", f"--nickname={node.name}",
            "--docker-api=", "--no-dns", f"--db-prefix={STATE_DIR}/weave-net",
            f"--ipalloc-range={RANGE}", "--ipalloc-init=seed=" + ",".join(names),
            "--no-masq-local", *["--expect-npc"] * self.npc,
            *[other.address for other in self.nodes if other is not node],
            env={"CHECKPOINT_DISABLE": "1"}, stderr=subprocess.DEVNULL)

    def start(self, node):
        """Also after `stop`. Returns when the node has a connection with each that runs."""
        def connected():
            report = self.ask(node, "/status/connections")
            return report and (report.count(" established ") == len(self.processes) - 1
                               or NotYet(report))
        self.launch(node)
        try:
            wait_until(connected, 90, f"Weave on {node.name}", [self.processes[node.name]],
                       poll_s=0.3)
        except AssertionError as error:
            raise RigError(f"{error}\n{node.run('tail', LOG)}") from None
        address = self.ask(node, "/ip/weave:expose", "POST")
        if not address or not self.ask(node, f"/expose/{address}", "POST"):
            raise RigError(f"Weave on {node.name} gives its bridge no address: {address}")

    def stop(self, *nodes):
        """Links, rules and files stay, as when its DaemonSet is deleted."""
        for name in [node.name for node in nodes] or list(self.processes):
            process = self.processes.pop(name)
            os.kill(find_weaver(process.pid), signal.SIGKILL)
            process.wait()

    def tell_npc(self, address, verb="add"):
        if self.npc:
            weave_standin.tell_npc([node for node in self.nodes if node.name in self.processes],
                                   address, verb)

    def call(self, pod, command):
        return pod.node.run(*OWN_PROC, f"{self.bin_dir}/weave-net", env=pod.cni_env(command),
                            stdin=json.dumps({**CONFLIST["plugins"][0], "cniVersion": "0.3.0"}))

    def attach(self, pod):
        pod.address = json.loads(self.call(pod, "ADD"))["ips"][0]["address"].partition("/")[0]
        self.tell_npc(pod.address)
        return pod

    def detach(self, pod):
        self.call(pod, "DEL")
        self.tell_npc(pod.address, "del")
        pod.address = None
