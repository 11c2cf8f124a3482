# SPDX-License-Identifier: Apache-2.0
"""The cluster of one row of the drill: three nodes, whose pods download from each other. n1 is the
leader, n2 gets the fault, and n3 stands by."""

import contextlib
import itertools
import socket
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from wefttest import Cluster, NotYet, doctors, mtu, wait_until
from wefttest.cluster import PROGRAM_SOURCES
from wefttest.layout import OWN_SECRET, SECRET, TOOLS
from wefttest.place import call_inside

PORT, BYTES, LIMIT_S = 8080, 50_000, 2
ROUNDS = 2  # of requests from each pod to each other one


def sockets_in(place, count, kind=socket.SOCK_STREAM):
    """Sockets of this process cost much less than a program in each pod."""
    return call_inside(place.namespaces[:1],
                       lambda: [socket.socket(socket.AF_INET, kind) for _ in range(count)])


def serve(listener):
    while True:
        with contextlib.suppress(OSError), listener.accept()[0] as sock:
            sock.sendall(bytes(BYTES))


def start_server(pod):
    listener, = sockets_in(pod, 1)
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4 * BYTES)
    listener.bind(("", PORT))
    listener.listen()
    threading.Thread(target=serve, args=(listener,), daemon=True).start()


def downloads(sock, address):
    until, left = time.monotonic() + LIMIT_S, BYTES
    with contextlib.suppress(OSError), sock:
        sock.settimeout(LIMIT_S)
        sock.connect((address, PORT))
        while left and time.monotonic() < until and (data := sock.recv(left)):
            left -= len(data)
    return left == 0


def count_timeouts(pod):
    """TCP's retransmission timeouts. Unlike a request's duration, they ignore the machine's
    load."""
    rows = call_inside(pod.namespaces[:1], Path("/proc/thread-self/net/netstat").read_text)
    return int(dict(zip(*map(str.split, rows.splitlines()[:2])))["TCPTimeouts"])


class Lab(Cluster):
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
        wait_until(lambda: NotYet(harm) if (harm := self.harm()) else True, 30, "a healthy start")

    def add_server(self, node):
        start_server(node.pod(f"web{next(self.numbers)}").attach())

    def answering(self):
        return [node for node in self.nodes if node.agent.alive and node not in self.frozen]

    def wait_well(self):
        def is_well():
            said = [status and status["verdict"] for status in
                    (node.agent.status() for node in self.answering())]
            return all(text.startswith("all is well") for text in said) or NotYet(str(said))
        wait_until(is_well, 60, "all is well before the fault", poll_s=1)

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
        root = doctors.Behind(node, "umount /proc/sys; mount -t tmpfs etc /etc/sysctl.d")
        return root.run("sh", "-ec", script)

    def switch(self, *rules):
        """Rules in the network between the nodes. Returns their removal."""
        self.underlay.nft("table bridge drill { chain c { type filter hook forward priority 0; "
                          f"{'; '.join(rules)}; }}; }}\n")
        return lambda: self.underlay.nft("delete table bridge drill\n")

    def restart(self, node, *flags):
        """Returns the restart without these flags."""
        def start(options):
            doctors.stop(node)
            node.agent.start(*options)
            node.agent.wait_listening()
        before = node.agent.options
        start([*before, *flags])
        return lambda: start(before)

    def preload(self, nodes, name, *flags):
        subprocess.run(["cc", "-shared", "-fPIC", *flags, "-o", f"{self.tools}/{name}.so",
                        f"{PROGRAM_SOURCES}/{name}.c"], check=True)
        for node in nodes:
            node.agent.prefix = ("env", f"LD_PRELOAD={TOOLS}/{name}.so")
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
