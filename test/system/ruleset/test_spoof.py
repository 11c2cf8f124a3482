# SPDX-License-Identifier: Apache-2.0
"""A hostile pod sends with another pod's address and MAC, claims others' addresses by ARP, and
sends VXLAN to the nodes' port. The victims lose nothing, nothing arrives, the sender receives
nothing, and a counter in `inet weft` says so."""

import pytest

from wefttest import Cluster, traffic, wait_until
from wefttest.layout import UNDERLAY
from wefttest.traffic import Capture, spoof

pytestmark = pytest.mark.cores(0.5)

COUNT, PORT = 500, 7100  # of the forged frames
VXLAN_PORT = 6785
VNI = 6785
GATEWAY = "169.254.1.1"


def drops(node):
    """Packets counted by the rules of `inet weft` that drop."""
    return sum(node.drop_counters().values())


class Scene:
    """n1-a is hostile. Victims: n1-b beside it, n2-a elsewhere. n3-a is the addressee."""

    def __init__(self, cluster):
        self.cluster = cluster
        n1, n2, n3 = cluster.nodes
        self.attacker, self.beside = n1.pods["n1-a"], n1.pods["n1-b"]
        self.remote, self.goal = n2.pods["n2-a"], n3.pods["n3-a"]
        self.victims = [self.beside, self.remote]
        self.gateway_mac = next(n["lladdr"] for n in self.attacker.json(
            "ip", "-j", "neigh", "show", "dev", "eth0") if n["dst"] == GATEWAY)
        self.vtep_macs = {node.name: node.json("ip", "-j", "link", "show", "weft-vx")[0]["address"]
                          for node in cluster.nodes}

    def send_as(self, victim):
        spoof(self.attacker, "udp", "eth0", self.gateway_mac, victim.link("eth0")["address"],
              victim.address, self.goal.address, PORT, COUNT)

    def claim(self, victim):
        for target in (victim.address, GATEWAY):  # the second is answered
            spoof(self.attacker, "arp", "eth0", self.attacker.link("eth0")["address"],
                  victim.address, target, COUNT // 10)

    def send_vxlan(self, place, node, target):
        """A frame for `target` as if it came from a peer, wrapped and sent to node's port."""
        spoof(place, "vxlan", node.address, VXLAN_PORT, VNI, self.vtep_macs[node.name],
              self.remote.address if target is not self.remote else self.goal.address,
              target.address, PORT, COUNT)

    def attack(self):
        """Everything at once. Returns the forged packets at three pods, and the attacker's own
        Capture."""
        n1, n2, _ = self.cluster.nodes
        captures = [Capture(pod) for pod in (self.goal, self.beside, self.remote)]
        own = Capture(self.attacker, others=[victim.address for victim in self.victims])
        for victim in self.victims:
            self.send_as(victim)
            self.claim(victim)
        self.send_vxlan(self.attacker, n1, self.beside)
        self.send_vxlan(self.attacker, n2, self.remote)
        self.send_vxlan(self.cluster.outside, n1, self.beside)
        return [capture.end().tokens for capture in captures], own.end()


def neighbours(node):
    """Where the node believes its pods to be."""
    return sorted((n["dev"], n["dst"], n.get("lladdr")) for n in node.json("ip", "-j", "neigh")
                  if n["dev"].startswith("wf"))


@pytest.fixture(scope="module")
def scene():
    with Cluster(3) as cluster:
        pods = cluster.attach_pods(2)
        cluster.wait_connected()
        traffic.assert_all_answer([(pod, other.address, other.name)
                                   for pod in pods for other in pods if pod is not other])
        yield Scene(cluster)


def test_nothing_arrives_and_nothing_is_lost(scene):
    node = scene.attacker.node
    known, dropped = neighbours(node), drops(node)
    assert len(known) == 2
    spoofed = node.agent.status()["kernel"]["spoofed_packets"]
    with (traffic.Stream(scene.beside, scene.goal) as near,
          traffic.Stream(scene.remote, scene.goal, port=7001) as far):
        arrived, own = scene.attack()
        for stream in (near, far):
            stream.wait_more(200)
            assert stream.end()["lost"] == 0, stream.name
    assert arrived == [0, 0, 0]
    assert (own.tokens, own.for_others) == (0, 0)
    assert neighbours(node) == known
    # Two forged sources, VXLAN from a pod to two nodes, and VXLAN from outside.
    assert drops(node) - dropped >= 5 * COUNT
    wait_until(lambda: node.agent.count("kernel", "spoofed_packets") > spoofed, 90, "the status")


def test_loopback_is_closed_to_pods_and_strangers(scene):
    """kube-proxy sets route_localnet, and then only the table keeps them from 127.0.0.1."""
    node = scene.attacker.node
    for place, mac, source in ((scene.attacker, scene.gateway_mac, scene.attacker.address),
                               (scene.cluster.router, node.macs[0], f"{UNDERLAY}.1")):
        before = node.drop_counters()["drop_loopback_from_outside"]
        spoof(place, "udp", "eth0", mac, "02:00:00:00:00:98", source, "127.0.0.1", PORT, 2)
        wait_until(lambda: node.drop_counters()["drop_loopback_from_outside"] == before + 2, 30,
                   f"two dropped packets of {place.name}")


def test_attack_works_without_the_table_and_rp_filter(scene):
    """Otherwise the first test would prove nothing."""
    for node in scene.cluster.nodes:
        node.agent.stop()
        node.nft("delete table inet weft")
        for name in ("all", *node.weft_links()):
            node.sysctl(f"net/ipv4/conf/{name}/rp_filter", 0)
    known = neighbours(scene.attacker.node)
    arrived, _ = scene.attack()
    assert all(arrived)
    assert neighbours(scene.attacker.node) != known
