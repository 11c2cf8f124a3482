# SPDX-License-Identifier: Apache-2.0
"""The cluster of one drill (drill.py): three nodes, whose pods download from each other. n1 is the
leader, n2 gets the fault, and n3 stands by."""

import contextlib
import itertools
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from wefttest import Cluster, NotYet, doctors, mtu, wait_until
from wefttest.downloads import downloads, serving, sockets_in
from wefttest.layout import OWN_SECRET, SECRET
from wefttest.preload import preload
from wefttest.traffic import inside

ROUNDS = 2  # of requests from each pod to each other one


def count_timeouts(pod):
    """TCP's retransmission timeouts. Unlike a request's duration, they ignore the machine's
    load."""
    with inside(pod):
        rows = Path("/proc/thread-self/net/netstat").read_text("ascii")
    return int(dict(zip(*map(str.split, rows.splitlines()[:2])))["TCPTimeouts"])


class Lab(Cluster):
    def __init__(self):
        super().__init__(3)
        self.sockets = contextlib.ExitStack()  # each would keep a namespace alive

    def remove(self):
        self.sockets.close()
        super().remove()

    def start_agent(self, node, extra=()):
        node.run("cp", SECRET, OWN_SECRET)
        super().start_agent(node, ("--secret-file", OWN_SECRET, *extra))

    def prepare(self):
        self.n1, self.n2, self.n3 = self.nodes
        self.faulty, self.numbers = self.n2, itertools.count()
        self.frozen = ()
        mtu.cut_into_frames(self)
        for node in (*self.nodes, self.n2):
            self.add_server(node)
        self.wait_well()
        wait_until(lambda: NotYet(harm) if (harm := self.harm()) else True, 60, "a healthy start")

    def add_server(self, node):
        self.sockets.enter_context(serving(node.pod(f"web{next(self.numbers)}").attach()))

    def open_sockets(self, place, count, *kind):
        return [self.sockets.enter_context(sock) for sock in sockets_in(place, count, *kind)]

    def answering(self):
        return [node for node in self.nodes if node.agent.alive and node not in self.frozen]

    def wait_well(self):
        def is_well():
            codes = [status and status["code"] for status in
                     (node.agent.status() for node in self.answering())]
            return set(codes) == {"well"} or NotYet(codes)
        wait_until(is_well, 120, "all is well before the fault", poll_s=1)

    def harm(self):
        """In words, or "" if there is none. A machine that is off has no pods to be harmed."""
        pods = [pod for node in self.nodes for pod in node.pods.values()]
        requests = [(sock, target.address) for source, target in itertools.permutations(pods, 2)
                    for sock in sockets_in(source, ROUNDS)]
        before = sum(map(count_timeouts, pods))
        with ThreadPoolExecutor(len(requests)) as threads:
            failed = list(threads.map(downloads, *zip(*requests))).count(False)
        stalls = sum(map(count_timeouts, pods)) - before
        words = [f"{failed}/{len(requests)}"] if failed else [f"{stalls} stalls"] if stalls else []
        if self.faulty.holder.poll() is None and not self.starts_pod(self.faulty):
            words.append("no pod")
        return ", ".join(words)

    def starts_pod(self, node):
        pod = node.pod(f"new{next(self.numbers)}")
        code, _ = pod.cni("ADD", seconds=90)
        pod.cni("DEL", seconds=90)
        pod.remove_netns()
        return code == 0

    # ---- for the faults

    def age(self):
        """An agent suspects nobody in its first minute."""
        wait_until(lambda: self.n3.agent.count("uptime_ms") > 60_000, 120, "a minute", poll_s=2)

    def shell(self, node, script):
        """Root's shell, which may write /proc/sys and a copy of /etc/sysctl.d."""
        root = doctors.Behind(node, "umount -R /proc/sys; mount -t tmpfs etc /etc/sysctl.d")
        return root.run("sh", "-ec", script)

    def change_host(self, script, undo=""):
        """Runs a script on n2, and returns a function that runs the other. Both can name $pod
        there, its $veth, and the pod $far on n3."""
        pod, far = self.n2.pods["web1"], self.n3.pods["web2"]
        names = f"pod={pod.address} veth={pod.host_end} far={far.address}\n"
        self.shell(self.n2, names + script)
        return lambda: self.shell(self.n2, names + undo)

    def switch(self, *rules):
        """Rules in the network between the nodes. Returns their removal."""
        self.underlay.nft("table bridge drill { chain c { type filter hook forward priority 0; "
                          f"{'; '.join(rules)}; }}; }}\n")
        return lambda: self.underlay.nft("delete table bridge drill\n")

    def restart(self, node, *flags):
        """Returns the restart without these flags."""
        before = node.agent.options
        node.agent.restart(*before, *flags, kill=True, ready=False)
        return lambda: node.agent.restart(*before, kill=True, ready=False)

    def preload(self, nodes, name, *flags):
        for node in nodes:
            preload(node, name, *flags)
            self.restart(node)
        self.wait_well()

    def power_off(self, node):
        super().power_off(node)
        node.pods.clear()

    def boot(self, node):
        self.power_on(node)
        self.restart(node)
        node.agent.wait_ready()
        self.add_server(node)


def on_cable(rule):
    """For Lab.switch(): both directions of n2's cable."""
    return f"iifname n2 {rule}", f"oifname n2 {rule}"


def in_pair(rule):
    """For Lab.switch(): from n2 to n1, and back."""
    return f"iifname n2 oifname n1 {rule}", f"iifname n1 oifname n2 {rule}"
