# SPDX-License-Identifier: Apache-2.0
"""Random faults on real agents whose clocks run five times as fast. The leader is not spared.

After each fault no address exists twice, each node starts a pod, and each pod that was reachable
still is, on its side of a cut. The faults avoid the cases in which an address can be assigned
twice (docs/guides/addresses.md): disks are lost, restored and copied only while all nodes are
connected."""

import itertools
import random
import shutil
import time

import pytest

from wefttest import Cluster, NotYet, addresses, random_seed, step, traffic, wait_until
from wefttest.layout import UNDERLAY
from wefttest.pod import CniRefused
from wefttest.preload import preload

pytestmark = [pytest.mark.ci, pytest.mark.cores(0.5)]

SPEED = 5
FLAGS = ("--range", "10.32.0.0/19", "--blocks", 1)


def speed_up(node):
    preload(node, "fast_clock", f"-DSPEED={SPEED}")


def snapshot_of(node):
    return node.state_directory.with_name("snapshot")


def copy_disk(source, target):
    shutil.rmtree(target, ignore_errors=True)
    shutil.copytree(source, target, ignore=shutil.ignore_patterns("*.new"))


class Chaos:
    """Strikes a cluster with faults, and remembers what must work in spite of them."""

    def __init__(self, cluster):
        self.cluster, self.nodes = cluster, cluster.nodes
        self.random = random.Random(random_seed())
        self.pod_numbers = itertools.count(1)
        self.cut_off = []    # nodes
        self.reachable = []  # pods
        self.spare = None    # the machine that gets copies of disks
        self.founder = None  # the name of n1's first identity, once that is replaced

    def boot(self, node):
        self.cluster.power_on(node)
        if node in self.cut_off:
            self.cluster.underlay.ip(f"link set {node.name} master cut0")
        self.cluster.start_agent(node, FLAGS)

    def leader(self):
        def agreed():
            seen = [node.agent.status("leader") or {} for node in self.nodes]
            same = len({(one.get("state"), one.get("ledger_version")) for one in seen}) == 1
            leaders = [node for node, one in zip(self.nodes, seen) if one.get("is_leader")]
            return leaders[0] if same and len(leaders) == 1 else NotYet(str(seen))
        return wait_until(agreed, 60, "all to follow one leader")

    def new_pod(self, node):
        if len(node.pods) > 2:
            self.random.choice(list(node.pods.values())).remove()
        return node.pod(f"p{next(self.pod_numbers)}")

    def demote_replaced_nodes(self):
        """The identity on a lost disk stays a manager, and a cluster can have only seven. An
        operator would run `forget`, but that would revoke the token that all our nodes use. So
        would demoting the first identity of n1, which made that token."""
        leader = self.leader()
        for peer in leader.agent.status("peers")["peers"]:
            if not self.founder and peer["name"].startswith("n1.old-"):
                self.founder = peer["name"]
            if peer["manager"] and ".old-" in peer["name"] and peer["name"] != self.founder:
                leader.weftctl("demote", peer["name"])

    # ---- faults

    def kill(self, node):
        node.agent.kill()
        self.assert_pods_reachable()
        node.agent.start()

    def reboot(self, node):
        self.cluster.power_off(node)
        copy_disk(node.state_directory, snapshot_of(node))
        self.boot(node)

    def reboot_elsewhere(self, node):
        self.cluster.power_off(node)
        node.address = f"{UNDERLAY}.{10 * self.random.randrange(1, 20) + node.number}"
        self.boot(node)

    def power_cut(self, _):
        for node in self.nodes:
            self.cluster.power_off(node)
        for node in self.nodes:
            self.boot(node)

    def ask_for_one_address(self, node):
        """Two nodes want the same block, which one or neither gets."""
        config = addresses.asking_for(f"10.32.{self.random.randrange(32)}.9")
        for pod in map(self.new_pod, (node, self.random.choice(self.nodes))):
            try:
                pod.attach(config)
            except CniRefused:
                pod.remove()

    def move_leader(self, node):
        self.leader().weftctl("leader", "move", node.name)

    def old_disk(self, node):
        self.cluster.power_off(node)
        if snapshot_of(node).exists():
            copy_disk(snapshot_of(node), node.state_directory)
        self.boot(node)

    def lost_disk(self, node):
        self.demote_replaced_nodes()
        was_leader = node is self.leader()
        self.cluster.power_off(node)
        node.forget_disk()
        shutil.rmtree(snapshot_of(node), ignore_errors=True)
        self.boot(node)
        if was_leader:
            other = self.random.choice([one for one in self.nodes if one is not node])
            other.weftctl("leader", "move", "--force")

    def copy(self, node):
        if self.spare:
            self.cluster.power_on(self.spare)
        else:
            speed_up(self.cluster.add_node(9))
            self.spare = self.nodes.pop()
        copy_disk(node.state_directory, self.spare.state_directory)
        self.spare.start_agent_as(node)
        self.spare.agent.wait_fault("duplicate-identity")
        assert self.spare.pod("copy").cni("ADD")[0], "the copy serves"
        self.assert_pods_reachable()
        self.cluster.power_off(self.spare)

    # ---- rounds

    def assert_pods_reachable(self):
        running = [pod for pod in self.reachable if pod.node.pods.get(pod.name) is pod]
        for side in (True, False):
            pods = [pod for pod in running if (pod.node in self.cut_off) == side]
            for pod, other in itertools.pairwise(pods):
                assert traffic.ping(pod, other.address) is None, f"{pod.name} to {other.name}"

    def strike(self, fault, node):
        step(f"{fault.__name__} {node.name}")
        fault(node)
        self.assert_pods_reachable()
        for one in self.nodes:
            one.agent.wait_ready()
            self.new_pod(one).attach()
        addresses.assert_unique(self.nodes)

    def settle(self):
        self.leader()
        self.reachable = [pod for node in self.nodes for pod in node.pods.values()]
        self.cluster.wait_connected()
        for pod, other in itertools.pairwise(self.reachable):
            addresses.reach(pod, other)

    def play_round(self, cut_s):
        """`cut_s`: how long the cut lasts at least, by the agents' clocks."""
        fault = self.random.choice([self.move_leader, self.old_disk, self.lost_disk, self.copy])
        self.strike(fault, self.random.choice([self.leader(), self.random.choice(self.nodes)]))
        self.settle()
        self.cut_off = self.random.sample(self.nodes, self.random.choice((1, 2)))
        step(f"cut off: {[node.name for node in self.cut_off]}")
        self.cluster.cut(self.cut_off)
        end = time.monotonic() + cut_s / SPEED
        for fault in self.random.choices([self.kill, self.reboot, self.reboot_elsewhere,
                                          self.power_cut, self.ask_for_one_address], k=2):
            self.strike(fault, self.random.choice(self.nodes))
        wait_until(lambda: time.monotonic() > end, cut_s + 1, "the end of the cut")
        self.assert_pods_reachable()
        self.cluster.heal()
        self.cut_off = []
        self.settle()


@pytest.fixture
def chaos():
    with Cluster(4, start=False, managers=True) as cluster:
        for node in cluster.nodes:
            speed_up(node)
        cluster.start_agents(FLAGS)
        cluster.nodes[0].weftctl("set", "max-blocks", "8")
        cluster.attach_pods(1)
        made = Chaos(cluster)
        made.settle()
        yield made


@pytest.mark.slow
def test_founder_is_replaced_and_then_another_node(chaos):
    for node in chaos.nodes[0], chaos.nodes[2]:
        chaos.strike(chaos.lost_disk, node)
        chaos.settle()


@pytest.mark.parametrize("cuts_s", [
    pytest.param([0, 0], id="short"),
    pytest.param([0] * 10 + [900] + [30] * 9, id="long",
                 marks=[pytest.mark.slow, pytest.mark.time_limit(1500)])])
def test_random_faults(chaos, cuts_s):
    for cut_s in cuts_s:
        chaos.play_round(cut_s)
