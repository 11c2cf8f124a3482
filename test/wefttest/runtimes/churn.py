# SPDX-License-Identifier: Apache-2.0
"""Pods come and go at random on three nodes, by containerd, while agents are killed at random.
Afterwards the runtime, the agent and the kernel must agree exactly (books.py).

A node has a fixed number of seats. A Kubelet fills its seats, and then empties and refills one
after another. A seat's hostPort goes from pod to pod, so a stale rule blocks or misleads the next.
The seed decides what each thread does, but not how the threads interleave.
"""

import argparse
import collections
import concurrent.futures
import random
import select
import signal
import subprocess
import threading
import time

from wefttest import NotYet, random_seed, step, wait_until
from wefttest.runtimes import books, cri
from wefttest.runtimes.cri import Refused, Wish
from wefttest.runtimes.engine import who_answers

FIRST_PORT = 20000
REFILLED = 0.85
AT_ONCE = 4  # threads of a node, if it has seats enough
SEATS_OF_A_THREAD = 8
RETRY_S = 120
# A kill may cause these errors of ADD and DEL, and no other.
EXCUSES = ("the agent is not running", "the agent on this node hung up")
MUST_HAPPEN = ("made", "removed", "kills", "kills at a link change", "refused",
               "removed without an agent")


class Churn:
    """What the threads of all nodes share."""

    def __init__(self, options):
        self.options = options
        self.over = threading.Event()
        self.counts = collections.Counter()
        self.ended = collections.Counter()  # calls of the runtime, by node
        self.changed = threading.Condition()

    def dice(self, *who):
        return random.Random(repr((self.options.seed, *who)))

    def count(self, what, node=None):
        with self.changed:
            self.counts[what] += 1
            self.ended[node] += 1
            self.changed.notify_all()

    def summary(self):
        return ", ".join(f"{self.counts[what]} {what}" for what in MUST_HAPPEN)

    def wait_calls(self, node, calls):
        with self.changed:
            goal = self.ended[node] + calls
            self.changed.wait_for(lambda: self.ended[node] >= goal or self.over.is_set())

    def end(self):
        with self.changed:
            self.over.set()
            self.changed.notify_all()


class Kubelet:
    def __init__(self, churn, node, seats):
        self.churn, self.node, self.seats = churn, node, seats
        self.dice = churn.dice(node.name, seats[0])
        self.pods = {}
        self.made = 0

    def wish(self, seat):
        self.made += 1
        dice = self.dice
        protocols = dice.choice(((), ("tcp",), ("tcp", "udp")))
        return Wish(f"{self.node.name}-{seat}-{self.made}",
                    ports=[(FIRST_PORT + seat, protocol) for protocol in protocols],
                    rates=[dice.choice((0, 0, dice.randint(1, 999) * 10**6)) for _ in range(2)])

    def persist(self, what, action):
        def attempt():
            try:
                return action() or True
            except Refused as error:
                if not any(excuse in str(error) for excuse in EXCUSES):
                    raise
                self.churn.count("refused", self.node)
                return NotYet(str(error))
        return wait_until(attempt, RETRY_S, what)

    def make(self, seat):
        wish, runtime, tries = self.wish(seat), self.node.runtime, []

        def run():
            # containerd keeps the sandbox of a failed ADD if the DEL after it failed too.
            for container_id, (name, _) in runtime.sandboxes().items() if tries else ():
                if name == wish.name:
                    runtime.remove(container_id)
            tries.append(1)
            return runtime.run(wish)
        self.pods[seat] = self.persist(f"{wish.name} made", run)
        self.churn.count("made", self.node)

    def remove(self, seat):
        pod, agent = self.pods.pop(seat), self.node.agent.process
        was_away = agent.returncode is not None
        self.persist(f"{pod.name} removed", lambda: self.node.runtime.remove(pod.container_id))
        if was_away and self.node.agent.process is agent:
            self.churn.count("removed without an agent")
        self.churn.count("removed", self.node)

    def rest(self):
        """Returns False when the churn is over."""
        return not self.churn.over.wait(self.dice.uniform(0, 2 * self.churn.options.rest))

    def work(self):
        for seat in self.seats:
            if self.churn.over.is_set():
                return
            self.make(seat)
        self.churn.count("filled")
        while self.rest():
            seat = self.dice.choice(self.seats)
            if seat in self.pods:
                self.remove(seat)
            if self.dice.random() < REFILLED and self.rest():
                self.make(seat)


def kill_at_link_change(churn, node):
    """A host veth comes or goes in the middle of an ADD or DEL. Those take a millisecond, so a kill
    at a random time would nearly always miss them."""
    with node.popen("ip", "monitor", "link", stdout=subprocess.PIPE,
                    stderr=subprocess.DEVNULL) as monitor:
        while not churn.over.is_set() and not select.select([monitor.stdout], [], [], 0.5)[0]:
            pass
        if not churn.over.is_set():
            node.agent.kill()
        monitor.kill()


def kill_agents(churn, node):
    """An agent is back at once, or after the runtime has ended one or two calls without it."""
    dice = churn.dice(node.name, "kills")
    while not churn.over.wait(dice.uniform(0, 2 * churn.options.life)):
        if dice.random() < 0.5:
            kill_at_link_change(churn, node)
            if node.agent.alive:
                return
            churn.count("kills at a link change")
        else:
            node.agent.kill()
        assert node.agent.process.returncode == -signal.SIGKILL, f"end of {node.name}'s agent"
        churn.count("kills")
        churn.wait_calls(node, dice.choice((0, 0, 1, 2)))
        node.agent.start()


def run_threads(churn, nodes, kubelets):
    """The time counts from when all seats are filled. After it, the threads go on until each kind
    of event has happened. A thread that fails ends all."""
    def failed():
        return any(thread.done() for thread in threads)

    def wait_counts(least, seconds):
        def reached():
            lacking = [what for what, count in least.items() if churn.counts[what] < count]
            return failed() or not lacking or NotYet(f"too few: {lacking}")
        wait_until(reached, seconds, "events of the churn", poll_s=0.2)
        step(churn.summary())

    with concurrent.futures.ThreadPoolExecutor(len(kubelets) + len(nodes)) as pool:
        try:
            threads = [pool.submit(kubelet.work) for kubelet in kubelets]
            threads += [pool.submit(kill_agents, churn, node) for node in nodes]
            wait_counts({"filled": len(kubelets)}, 900)
            end = time.monotonic() + churn.options.seconds
            while (left := end - time.monotonic()) > 0 and not failed():
                concurrent.futures.wait(threads, min(left, 60), concurrent.futures.FIRST_COMPLETED)
                step(churn.summary())
            wait_counts(dict.fromkeys(MUST_HAPPEN, 1), 300)
        finally:
            churn.end()
    for thread in threads:
        thread.result()


def check_node(cluster, node, pods):
    assert node.runtime.sandboxes() == {pod.container_id: (pod.name, True) for pod in pods}, (
        f"containerd's sandboxes on {node.name}")
    books.must_agree(node, pods)
    neighbour = cluster.nodes[node.number % len(cluster.nodes)]
    for pod in pods:
        assert who_answers(neighbour, pod.address) == pod.name, f"at {pod.address}"
        for port in (port for port, protocol in pod.ports if protocol == "tcp"):
            assert who_answers(cluster.outside, node.address, port) == pod.name, f"at {port}"


def parse(pods, seconds, rest, life):
    parser = argparse.ArgumentParser(description=__doc__.split("\n\n")[0])
    parser.add_argument("--pods", type=int, default=pods, help="seats on each node")
    parser.add_argument("--seconds", type=int, default=seconds)
    parser.add_argument("--rest", type=float, default=rest, help="mean seconds between two calls")
    parser.add_argument("--life", type=float, default=life, help="mean seconds between two kills")
    parser.add_argument("--containerd", type=int, choices=(1, 2), default=1)
    return parser.parse_args()


def play(**defaults):
    options = parse(**defaults)
    options.seed = random_seed()
    churn = Churn(options)
    threads = max(1, min(AT_ONCE, options.pods // SEATS_OF_A_THREAD))
    with cri.Cluster(3, options.containerd) as cluster:
        kubelets = [Kubelet(churn, node, range(first, options.pods, threads))
                    for node in cluster.nodes for first in range(threads)]
        run_threads(churn, cluster.nodes, kubelets)
        pods = [pod for kubelet in kubelets for pod in kubelet.pods.values()]
        assert len({pod.address for pod in pods}) == len(pods), "different addresses"
        for node in cluster.nodes:
            node.agent.wait_ready()
        for node in cluster.nodes:
            check_node(cluster, node, [pod for pod in pods if pod.node is node])
        step(f"{len(pods)} pods answer; links, records, addresses and rules agree")
        with concurrent.futures.ThreadPoolExecutor(len(kubelets)) as pool:
            list(pool.map(lambda pod: pod.node.runtime.remove(pod.container_id), pods))
        for node in cluster.nodes:
            check_node(cluster, node, [])
        step("they are removed, and nothing of them is left")
