# SPDX-License-Identifier: Apache-2.0
"""Pods come and go at random on three nodes, by containerd, while agents are killed at random.
Afterwards the runtime, the agent and the kernel must agree exactly (consistency.py).

A node has a fixed number of slots. A Kubelet fills its slots, and then empties and refills one
after another. A slot's host port goes from pod to pod, so a stale rule blocks or misleads the next.
The seed decides what each thread does, but not how the threads interleave.
"""

import collections
import concurrent.futures
import random
import select
import signal
import subprocess
import threading
import time

import pytest

from wefttest import NotYet, random_seed, step, wait_until
from wefttest.runtimes.consistency import assert_consistent
from wefttest.runtimes.cri import ContainerdCluster, PodSpec, Refused
from wefttest.runtimes.engine import AGENT_IS_AWAY, who_answers

# Slots on each node; seconds in all; mean seconds between two calls, and between two kills.
Size = collections.namedtuple("Size", "slots seconds rest life")
FIRST_PORT = 20000
REFILLED = 0.85
AT_ONCE = 4  # threads of a node, if it has slots enough
SLOTS_OF_A_THREAD = 8
RETRY_S = 120
# A kill may cause these errors of ADD and DEL, and no other.
REASONS = (AGENT_IS_AWAY, "the agent on this node hung up")
EVENTS = ("made", "removed", "kills", "kills at a link change", "refused",
               "removed without an agent")


class Churn:
    """What the threads of all nodes share."""

    def __init__(self, size):
        self.size, self.seed = size, random_seed()
        self.over = threading.Event()
        self.counts = collections.Counter()
        self.ended = collections.Counter()  # calls of the runtime, by node
        self.changed = threading.Condition()

    def dice(self, *who):
        return random.Random(repr((self.seed, *who)))

    def count(self, what, node=None):
        with self.changed:
            self.counts[what] += 1
            self.ended[node] += 1
            self.changed.notify_all()

    def summary(self):
        return ", ".join(f"{self.counts[what]} {what}" for what in EVENTS)

    def wait_calls(self, node, calls):
        with self.changed:
            goal = self.ended[node] + calls
            self.changed.wait_for(lambda: self.ended[node] >= goal or self.over.is_set())

    def end(self):
        with self.changed:
            self.over.set()
            self.changed.notify_all()


class Kubelet:
    def __init__(self, churn, node, slots):
        self.churn, self.node, self.slots = churn, node, slots
        self.dice = churn.dice(node.name, slots[0])
        self.pods = {}
        self.made = 0

    def new_spec(self, slot):
        self.made += 1
        dice = self.dice
        protocols = dice.choice(((), ("tcp",), ("tcp", "udp")))
        rates = [dice.choice((0, 0, dice.randint(1, 999) * 10**6)) for _ in range(2)]
        return PodSpec(f"{self.node.name}-{slot}-{self.made}",
                       [(FIRST_PORT + slot, protocol) for protocol in protocols], rates)

    def persist(self, what, action):
        def attempt():
            try:
                return action() or True
            except Refused as error:
                if not any(reason in str(error) for reason in REASONS):
                    raise
                self.churn.count("refused", self.node)
                return NotYet(str(error))
        return wait_until(attempt, RETRY_S, what)

    def make(self, slot):
        spec, runtime, tries = self.new_spec(slot), self.node.runtime, []

        def run():
            # containerd keeps the sandbox of a failed ADD if the DEL after it failed too.
            for container_id, (name, _) in runtime.sandboxes().items() if tries else ():
                if name == spec.name:
                    runtime.remove(container_id)
            tries.append(1)
            return runtime.run(spec)
        self.pods[slot] = self.persist(f"{spec.name} made", run)
        self.churn.count("made", self.node)

    def remove(self, slot):
        pod, agent = self.pods.pop(slot), self.node.agent.process
        was_away = agent.returncode is not None
        self.persist(f"{pod.name} removed", lambda: self.node.runtime.remove(pod.container_id))
        if was_away and self.node.agent.process is agent:
            self.churn.count("removed without an agent")
        self.churn.count("removed", self.node)

    def rest(self):
        """Returns False when the churn is over."""
        return not self.churn.over.wait(self.dice.uniform(0, 2 * self.churn.size.rest))

    def work(self):
        for slot in self.slots:
            if self.churn.over.is_set():
                return
            self.make(slot)
        self.churn.count("filled")
        while self.rest():
            slot = self.dice.choice(self.slots)
            if slot in self.pods:
                self.remove(slot)
            if self.dice.random() < REFILLED and self.rest():
                self.make(slot)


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
    while not churn.over.wait(dice.uniform(0, 2 * churn.size.life)):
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
    """The time counts from when all slots are filled. After it, the threads go on until each kind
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
            end = time.monotonic() + churn.size.seconds
            while (left := end - time.monotonic()) > 0 and not failed():
                concurrent.futures.wait(threads, min(left, 60), concurrent.futures.FIRST_COMPLETED)
                step(churn.summary())
            wait_counts(dict.fromkeys(EVENTS, 1), 300)
        finally:
            churn.end()
    for thread in threads:
        thread.result()


def assert_node_has(cluster, node, pods):
    assert node.runtime.sandboxes() == {pod.container_id: (pod.name, True) for pod in pods}
    assert_consistent(node, pods)
    neighbour = cluster.nodes[node.number % len(cluster.nodes)]
    for pod in pods:
        assert who_answers(neighbour, pod.address) == pod.name, f"at {pod.address}"
        for port in (port for port, protocol in pod.ports if protocol == "tcp"):
            assert who_answers(cluster.outside, node.address, port) == pod.name, f"at {port}"


@pytest.mark.parametrize("size", [
    pytest.param(Size(6, 100, 2, 5), id="short",
                 marks=[pytest.mark.slow, pytest.mark.time_limit(900)]),
    pytest.param(Size(200, 1200, 2, 10), id="long",
                 marks=[pytest.mark.search("soak"), pytest.mark.time_limit(3000)])])
def test_churn_leaves_everything_consistent(size):
    churn = Churn(size)
    threads = max(1, min(AT_ONCE, size.slots // SLOTS_OF_A_THREAD))
    with ContainerdCluster(3) as cluster:
        kubelets = [Kubelet(churn, node, range(first, size.slots, threads))
                    for node in cluster.nodes for first in range(threads)]
        run_threads(churn, cluster.nodes, kubelets)
        pods = [pod for kubelet in kubelets for pod in kubelet.pods.values()]
        assert len({pod.address for pod in pods}) == len(pods)
        for node in cluster.nodes:
            node.agent.wait_ready()
        for node in cluster.nodes:
            assert_node_has(cluster, node, [pod for pod in pods if pod.node is node])
        with concurrent.futures.ThreadPoolExecutor(len(kubelets)) as pool:
            list(pool.map(lambda pod: pod.node.runtime.remove(pod.container_id), pods))
        for node in cluster.nodes:
            assert_node_has(cluster, node, [])
