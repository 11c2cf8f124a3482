# SPDX-License-Identifier: Apache-2.0
"""A spoofer and a pinger are in the pod's namespace before ADD is called. No forged packet arrives,
and no ping is answered before the pod's record is in pods.log.

Frames that differ only in having the pod's own source must arrive after each ADD."""

import collections
import contextlib
import ipaddress
import json
import secrets
import select
import socket
import struct

import pytest

from wefttest import Cluster, NotYet, tracer, traffic, wait_until
from wefttest.inventory import recorded
from wefttest.layout import OUTSIDE
from wefttest.pod import CONFIG, CniCall
from wefttest.programs import spoof

pytestmark = pytest.mark.cores(0.5)

PORT = 7100
# In turn. An idle machine has a CPU for us; a busy one prefers a process that has waited.
PAUSES_S = (0, 0.0001)
OWN_MAC = "02:00:00:00:00:98"
ECHO_REPLY, ECHO_REQUEST = 0, 8


def received(sock):
    with contextlib.suppress(BlockingIOError):
        while True:
            yield sock.recvfrom(2048)


class Attack:
    """The hostile pod writes to `goal`, a pod beside it, and to the node. It pings the goal, and
    the goal pings the address that it is likely to get."""

    def __init__(self, node):
        self.node, self.counts = node, collections.Counter()
        self.goal, victim = node.pod("goal").attach(), node.pod("victim").attach()
        self.pod = node.pod("hostile")
        self.taken = (node.overlay_address(), self.goal.address, victim.address)
        self.likely = self.address_after(victim.address)
        self.host_mac = node.json("ip", "-j", "link", "show", victim.host_end)[0]["address"]
        self.sources = (victim.address, OUTSIDE)
        with traffic.inside(self.pod):
            self.raw = socket.socket(socket.AF_PACKET, socket.SOCK_RAW | socket.SOCK_NONBLOCK, 0)
        self.pingers = [traffic.new_socket(pod, False, socket.SOCK_RAW, socket.IPPROTO_ICMP)
                        for pod in (self.pod, self.goal)]
        self.listeners = [traffic.listen(place, False, "udp", PORT) for place in (self.goal, node)]
        self.forged = self.frames_from(*self.sources)
        self.round = 0

    def address_after(self, address):
        after = str(ipaddress.ip_address(address) + 1)
        return self.address_after(after) if after in self.taken else after

    def frames_from(self, *sources):
        return [spoof.frame(self.host_mac, OWN_MAC, spoof.ETH_P_IP,
                            spoof.udp_packet(source, target, PORT, spoof.TOKEN))
                for source in sources for target in (self.goal.address, self.node.address)]

    def send(self, frames):
        """Returns how many have left: none while the pod's link is missing or down."""
        sent = 0
        with contextlib.suppress(OSError):
            for frame in frames:
                self.raw.sendto(frame, ("eth0", spoof.ETH_P_IP))
                sent += 1
        return sent

    def arrived(self):
        """{(listener, source)}"""
        return {(i, sender[0]) for i, listener in enumerate(self.listeners)
                for _, sender in received(listener)}

    def ping(self):
        """Returns who has got an answer: 0 is the pod, 1 the goal."""
        head = struct.pack("!BBHI", ECHO_REQUEST, 0, 0, self.round)
        request = head[:2] + struct.pack("!H", spoof.checksum(head)) + head[4:]
        for pinger, address in zip(self.pingers, (self.goal.address, self.likely)):
            with contextlib.suppress(OSError):  # no route yet
                pinger.sendto(request, (address, 0))
        return {i for i, pinger in enumerate(self.pingers) for packet, _ in received(pinger)
                if packet[20] == ECHO_REPLY and packet[24:28] == head[4:]}

    def has_record(self):
        return (self.pod.container_id, "eth0") in recorded(self.node)

    def act(self, when):
        sent = self.send(self.forged)
        answered = self.ping()
        if answered and not self.answered:
            assert self.has_record(), f"{when}: a ping is answered, and the pod has no record"
        self.answered |= answered
        assert self.arrived() == set(), f"{when}: forged packets at goal (0) and node (1)"
        self.counts["forged frames"] += sent
        self.counts["forged frames before the pod could ping"] += 0 if self.answered else sent

    def begin(self):
        self.round, self.answered = self.round + 1, set()
        self.pod.container_id = secrets.token_hex(32)
        self.act("before ADD")

    def wait_arrival(self, frames, sources, what):
        missing = {(i, source) for i in (0, 1) for source in sources}

        def all_there():
            self.send(frames)
            came = self.arrived()
            assert all(source in sources for _, source in came), f"forged packets: {came}"
            missing.difference_update(came)
            return not missing or NotYet(f"missing: {missing}")
        wait_until(all_there, 30, what)

    def finish(self, code, answer):
        assert code == 0, f"exit code of ADD with {answer}"
        for i in self.answered:
            self.counts[f"ADDs in which {('the pod', 'the goal')[i]} got an answer"] += 1
        own = answer["ips"][0]["address"].partition("/")[0]
        self.likely = self.address_after(own)
        self.wait_arrival(self.frames_from(own), [own], "frames with the pod's own source")
        self.pod.detach()

    def add_in_steps(self):
        self.begin()
        traced = tracer.Traced(self.pod, "ADD", CONFIG, "step")
        for point in traced.points():
            self.counts["system calls before the record"] += not self.has_record()
            self.act(f"before {point}")
            traced.step()
        self.finish(*traced.end())

    def add_freely(self):
        self.begin()
        plugin = CniCall(self.pod, "ADD").send(CONFIG).process
        while not select.select([plugin.stdout], [], [], PAUSES_S[self.round % 2])[0]:
            self.act(f"ADD {self.round}")
        answer = json.loads(plugin.communicate(timeout=60)[0])
        self.finish(plugin.returncode, answer)


@pytest.fixture(scope="module")
def attack():
    with Cluster(1) as cluster:
        tracer.install(cluster)
        yield Attack(cluster.nodes[0])


def test_attack_before_each_system_call(attack):
    """Those of the CNI program and of the agent. So the load of the machine does not matter."""
    attack.add_in_steps()
    for witness in ("system calls before the record", "forged frames before the pod could ping",
                    "ADDs in which the pod got an answer", "ADDs in which the goal got an answer"):
        assert attack.counts[witness] > 0


@pytest.mark.parametrize("adds", [
    50,
    pytest.param(1000, marks=[pytest.mark.slow, pytest.mark.unsanitized,
                              pytest.mark.time_limit(600)])])
def test_attack_at_full_speed(attack, adds):
    """This can also hit the time between two messages of one netlink batch."""
    attack.counts.clear()
    for _ in range(adds):
        attack.add_freely()
    assert attack.counts["forged frames"] > 0


def test_attack_works_without_the_table_and_rp_filter(attack):
    """Otherwise the other tests would prove nothing."""
    node, pod = attack.node, attack.pod.attach()
    node.agent.stop()
    node.nft("delete table inet weft")
    node.sysctl(f"net/ipv4/conf/{pod.host_end}/rp_filter", 0)
    attack.wait_arrival(attack.forged, attack.sources, "forged frames")
