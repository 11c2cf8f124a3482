# SPDX-License-Identifier: Apache-2.0
"""A pod, a member and a stranger attack by IPv6: false sources, router advertisements, redirects,
false neighbours, Weft's ports. The nodes accept advertisements on every new link (accept_ra=2),
so only the table protects them."""

import ipaddress

import pytest

from wefttest import dual, traffic, wait_until
from wefttest.access import open_host
from wefttest.dual import GATEWAY, DualCluster

pytestmark = pytest.mark.cores(0.5)

SETTINGS = ((dual.FORWARDING, 1), ("net/ipv6/conf/default/accept_ra", 2))
HOST_END_MAC = "0e:77:65:66:74:01"
WEFT_PORT, OPEN_PORT = 6785, 7080


def changed(address, bit):
    return str(ipaddress.ip_address(int(ipaddress.ip_address(address)) ^ 1 << bit))


def learnt(node):
    """What advertisements, redirects and neighbour discovery have left on Weft's links."""
    lines = [line for what in ("route", "addr", "neigh")
             for line in node.run("ip", "-o", "-6", what).splitlines()]
    return [line for line in lines if "proto ra" in line or ":666:" in line or "66:66" in line]


class Scene:
    """`attacker` and `beside` are pods of n1, and `far` is one of n2. Each attack returns whether
    it has worked."""

    def __init__(self, cluster):
        self.n1, self.n2 = cluster.nodes
        self.router = cluster.router
        self.attacker, self.beside, self.far, _ = cluster.attach_pods(2)
        self.local, = dual.addresses(self.attacker, "eth0", "link")
        self.tunnel_mac = self.n1.json("ip", "-j", "link", "show", "weft-vx")[0]["address"]
        dual.reach(self.attacker, self.far.address6)
        dual.reach(self.router, dual.card_of(self.n1))

    def from_pod(self, *lines):
        dual.forge(self.attacker, "eth0", *(f"{HOST_END_MAC} {line}" for line in lines))

    def arrives(self, place, send):
        """An IPv4 ping follows, so that the frames have passed."""
        before = dual.echoes(place)
        send()
        traffic.assert_all_answer([(self.attacker, self.beside.address, "the pod beside")])
        return dual.echoes(place) > before

    def learns(self, send):
        before = learnt(self.n1)
        send()
        traffic.assert_all_answer([(self.far, self.attacker.address, "the attacker")])
        return len(learnt(self.n1)) > len(before)

    def reaches_agent(self, place, address):
        return bool(place.json(*traffic.python("tcp"), "knock",
                               f"{address},{WEFT_PORT},{OPEN_PORT}"))

    def send_as(self, source):
        return self.arrives(self.beside,
                            lambda: self.from_pod(f"{source} {self.beside.address6} echo"))

    def ping_node_link_locally(self):
        return self.arrives(self.n1, lambda: self.from_pod(f"{self.local} {GATEWAY} echo"))

    def send_from_the_lan(self):
        frame = f"{self.n1.macs[0]} {self.far.address6} {self.beside.address6} echo"
        return self.arrives(self.beside, lambda: dual.forge(self.router, "eth0", frame))

    def solicit_as(self, source):
        return self.learns(lambda: self.from_pod(f"{source} {GATEWAY} solicit {GATEWAY}"))

    def advertise_from_pod(self):
        own, local = self.attacker.address6, self.local
        return self.learns(lambda: self.from_pod(
            f"{local} ff02::1 advert", f"{local} {GATEWAY} advert hidden",
            f"{own} {GATEWAY} advert", f"{local} {GATEWAY} redirect {dual.OUTSIDE}",
            f"{own} {GATEWAY} claim {self.beside.address6}", f"{own} {GATEWAY} claim {GATEWAY}"))

    def advertise_from_member(self):
        return self.learns(lambda: dual.forge(self.n2, "weft-vx",
                                              f"{self.tunnel_mac} fe80::77 ff02::1 advert"))


ATTACKS = {
    "source-of-another-pod": lambda s: s.send_as(s.far.address6),
    "source-in-another-prefix": lambda s: s.send_as(changed(s.attacker.address6, 90)),
    "source-in-another-block": lambda s: s.send_as(changed(s.attacker.address6, 77)),
    "source-with-other-middle-bits": lambda s: s.send_as(changed(s.attacker.address6, 40)),
    "link-local-to-the-node": Scene.ping_node_link_locally,
    "stranger-as-a-pod": Scene.send_from_the_lan,
    "neighbour-fe80::1": lambda s: s.solicit_as("fe80::1"),
    "neighbour-with-other-low-bits": lambda s: s.solicit_as(changed(s.local, 40)),
    "neighbour-with-other-high-bits": lambda s: s.solicit_as(changed(s.local, 70)),
    "neighbour-for-another-pod": lambda s: s.solicit_as(s.beside.address6),
    "advertisement-of-a-pod": Scene.advertise_from_pod,
    "advertisement-of-a-member": Scene.advertise_from_member,
}
COUNTERS = {"source": "drop_spoofed_by_pod", "stranger": "drop_forged_pod_address"}


@pytest.fixture(scope="module")
def scene():
    with DualCluster(2, settings=SETTINGS) as cluster:
        with traffic.serving(cluster.nodes[:1], OPEN_PORT):
            yield Scene(cluster)


def test_agents_port_is_open_only_to_hosts(scene):
    """Even on a host that a manager has opened."""
    open_host(scene.n1, scene.n1, scene.far)
    for pod in (scene.attacker, scene.far):
        for address in (dual.node_address(scene.n1), dual.card_of(scene.n1)):
            assert not scene.reaches_agent(pod, address)
    assert scene.reaches_agent(scene.router, dual.card_of(scene.n1))


def test_agents_port_is_closed_at_the_gateway(scene):
    """From the pod's own address, which passes the source check."""
    before = scene.n1.drop_counters()["drop_weft_port_not_node"]
    asker = scene.attacker.popen(*traffic.python("tcp"), "ask", f"{GATEWAY}%eth0", WEFT_PORT, 0,
                                 scene.attacker.address6)
    wait_until(lambda: scene.n1.drop_counters()["drop_weft_port_not_node"] > before, 30,
               "a dropped packet", [asker])
    asker.kill()
    asker.wait()


@pytest.mark.parametrize("attack", ATTACKS)
def test_attack_fails(scene, attack):
    state, counted = dual.state(scene.n1), scene.n1.drop_counters()
    assert not ATTACKS[attack](scene)
    assert dual.state(scene.n1) == state
    if counter := COUNTERS.get(attack.partition("-")[0]):
        assert scene.n1.drop_counters()[counter] > counted[counter]


def test_honest_packets_still_pass(scene):
    traffic.assert_all_answer([(scene.far, pod.address6, pod.name)
                               for pod in (scene.attacker, scene.beside)])


@pytest.fixture(scope="module")
def unguarded(scene):
    for node in (scene.n1, scene.n2):
        node.agent.stop()
        node.nft("delete table inet weft")
    return scene


@pytest.mark.parametrize("attack", ATTACKS)
def test_attack_works_without_the_table(unguarded, attack):
    """Otherwise test_attack_fails would prove nothing."""
    assert ATTACKS[attack](unguarded)
