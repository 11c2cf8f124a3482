# SPDX-License-Identifier: Apache-2.0
"""Random faults on real agents whose clocks run five times as fast. The leader is not spared.

After each fault no address exists twice, each node starts a pod, and each pod that was reachable
still is, on its side of a cut. The faults stay outside the price in docs/reference/limits.md: disks
are lost, put back and copied only while the network is whole."""

import os
import random
import shutil
import subprocess
import time

import pytest

from wefttest import Cluster, NotYet, addresses, random_seed, step, traffic, wait_until
from wefttest.cluster import PROGRAM_SOURCES
from wefttest.layout import TOOLS, UNDERLAY
from wefttest.pod import CONFIG, CniRefused

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

SPEED = 5
FLAGS = ("--range", "10.32.0.0/19", "--blocks", 1)


def disk_of(node):
    return f"{node.directory}/var-lib/weft"


def replace_disk(target, source):
    shutil.rmtree(target, ignore_errors=True)
    shutil.copytree(source, target, ignore=shutil.ignore_patterns("*.new"))


class World(Cluster):
    def __init__(self):
        super().__init__(4, FLAGS)
        self.random = random.Random(random_seed())
        self.apart, self.reached, self.n_pods, self.spare = [], [], 0, None

    def make_files(self):
        super().make_files()
        subprocess.run(["cc", "-shared", "-fPIC", f"-DSPEED={SPEED}", "-o",
                        f"{self.tools}/fast_clock.so", f"{PROGRAM_SOURCES}/fast_clock.c"], check=True)

    def add_node(self, number):
        node = super().add_node(number)
        asan = os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
        node.agent.prefix = ("env", f"LD_PRELOAD={TOOLS}/fast_clock.so", f"ASAN_OPTIONS={asan}")
        return node

    def boot(self, node):
        self.power_on(node)
        if node in self.apart:
            self.underlay.ip(f"link set {node.name} master cut0")
        self.start_agent(node, FLAGS)

    def leader(self):
        def agreed():
            seen = [node.agent.status("leader") or {} for node in self.nodes]
            same = len({(one.get("state"), one.get("ledger_version")) for one in seen}) == 1
            leaders = [node for node, one in zip(self.nodes, seen) if one.get("is_leader")]
            return leaders[0] if same and len(leaders) == 1 else NotYet(str(seen))
        return wait_until(agreed, 60, "all to follow one leader")

    def new_pod(self, node):
        self.n_pods += 1
        if len(node.pods) > 2:
            self.random.choice(list(node.pods.values())).remove()
        return node.pod(f"p{self.n_pods}")

    # ---- faults

    def kill(self, node):
        node.agent.kill()
        self.check_traffic()
        node.agent.start()

    def reboot(self, node):
        self.power_off(node)
        replace_disk(f"{node.directory}/old", disk_of(node))
        self.boot(node)

    def reboot_elsewhere(self, node):
        self.power_off(node)
        node.address = f"{UNDERLAY}.{10 * self.random.randrange(1, 20) + node.number}"
        self.boot(node)

    def power_cut(self, _):
        for node in self.nodes:
            self.power_off(node)
        for node in self.nodes:
            self.boot(node)

    def ask_for_one_address(self, node):
        """Two nodes want the same block, which one or neither gets."""
        address = f"10.32.{self.random.randrange(32)}.9"
        for pod in map(self.new_pod, (node, self.random.choice(self.nodes))):
            try:
                pod.attach({**CONFIG, "runtimeConfig": {"ips": [address]}})
            except CniRefused:
                pod.remove()

    def move_leader(self, node):
        self.leader().run("weftctl", "leader", "move", node.name)

    def old_disk(self, node):
        self.power_off(node)
        if os.path.exists(f"{node.directory}/old"):
            replace_disk(disk_of(node), f"{node.directory}/old")
        self.boot(node)

    def lost_disk(self, node):
        was_leader = node is self.leader()
        self.power_off(node)
        node.forget_disk()
        shutil.rmtree(f"{node.directory}/old", ignore_errors=True)
        self.boot(node)
        if was_leader:
            other = self.random.choice([one for one in self.nodes if one is not node])
            other.run("weftctl", "leader", "move", "--force")

    def copy(self, node):
        if not self.spare:
            self.add_node(9)
            self.spare = self.nodes.pop()
        else:
            self.power_on(self.spare)
        replace_disk(disk_of(self.spare), disk_of(node))
        self.spare.agent.start(*[self.spare.address if word == node.address else word
                                 for word in node.agent.options])
        self.spare.agent.wait_log("has this node's identity")
        assert self.spare.pod("copy").cni("ADD")[0], "the copy serves"
        self.check_traffic()
        self.power_off(self.spare)

    # ---- checks

    def check_traffic(self):
        running = [pod for pod in self.reached if pod.node.pods.get(pod.name) is pod]
        for side in (True, False):
            pods = [pod for pod in running if (pod.node in self.apart) == side]
            for pod, other in zip(pods, pods[1:]):
                failure = traffic.ping(pod, other.address, 3)
                assert failure is None, f"{pod.name} has lost {other.name}: {failure}"

    def strike(self, fault, node):
        step(f"{fault.__name__} {node.name}")
        fault(node)
        self.check_traffic()
        for one in self.nodes:
            one.agent.wait_ready()
            self.new_pod(one).attach()
        addresses.assert_unique(self.nodes)

    def settle(self):
        self.leader()
        self.reached = [pod for node in self.nodes for pod in node.pods.values()]
        self.wait_connected()
        for pod, other in zip(self.reached, self.reached[1:]):
            addresses.reach(pod, other)

    def play_round(self, cut_s):
        fault = self.random.choice([self.move_leader, self.old_disk, self.lost_disk, self.copy])
        self.strike(fault, self.random.choice([self.leader(), self.random.choice(self.nodes)]))
        self.settle()
        self.apart = self.random.sample(self.nodes, self.random.choice((1, 2)))
        step(f"cut off: {[node.name for node in self.apart]}")
        self.cut(self.apart)
        end = time.monotonic() + cut_s / SPEED
        for fault in self.random.choices([self.kill, self.reboot, self.reboot_elsewhere,
                                          self.power_cut, self.ask_for_one_address], k=2):
            self.strike(fault, self.random.choice(self.nodes))
        wait_until(lambda: time.monotonic() >= end or NotYet("the cut lasts"), cut_s + 1, "the end")
        self.check_traffic()
        self.heal()
        self.apart = []
        self.settle()


def run_steps(cuts_s=(0, 0)):
    with World() as world:
        world.nodes[0].run("weftctl", "set", "max-blocks", "8")
        world.attach_pods(1)
        world.settle()
        for cut_s in cuts_s:
            world.play_round(cut_s)


def test_random():
    run_steps()


@pytest.mark.slow
@pytest.mark.time_limit(1500)
def test_random_long():
    run_steps([0] * 10 + [900] + [30] * 9)
