# SPDX-License-Identifier: Apache-2.0
"""A pod, a member and a stranger attack by IPv6: false sources, router advertisements, redirects,
false neighbours, Weft's ports. The nodes accept advertisements on every new link (accept_ra=2),
so only the table protects them. Without the table each attack must work, or this test is blind."""

import ipaddress
import json

import pytest

from wefttest import dual, step, traffic, wait_until
from wefttest.dual import GATEWAY, DualCluster

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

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
    def __init__(self, cluster):
        self.n1, self.n2 = cluster.nodes
        self.router = cluster.router
        self.attacker, self.beside, self.far, _ = cluster.attach_pods(2)
        self.local, = dual.addresses(self.attacker, "eth0", "link")
        self.tunnel_mac = self.n1.json("ip", "-j", "link", "show", "weft-vx")[0]["address"]
        self.server = traffic.start_server(self.n1, "tcp", "n1", OPEN_PORT)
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

    def knocks(self, place, address):
        return bool(json.loads(place.run(*traffic.python("tcp"), "knock",
                                         f"{address},{WEFT_PORT},{OPEN_PORT}")))

    def attacks(self):
        """Name -> did it work?"""
        own, goal = self.attacker.address6, self.beside
        sources = {"a neighbour's address": self.far.address6, "another prefix": changed(own, 90),
                   "another block": changed(own, 77), "other middle bits": changed(own, 40)}
        done = {f"source: {what}": self.arrives(
            goal, lambda: self.from_pod(f"{source} {goal.address6} echo"))
            for what, source in sources.items()}
        done["the node, by link-local addresses"] = self.arrives(
            self.n1, lambda: self.from_pod(f"{self.local} {GATEWAY} echo"))
        done["a stranger as a pod"] = self.arrives(goal, lambda: dual.forge(
            self.router, "eth0", f"{self.n1.macs[0]} {self.far.address6} {goal.address6} echo"))
        for source in ("fe80::1", changed(self.local, 40), changed(self.local, 70), goal.address6):
            done[f"a neighbour entry for {source}"] = self.learns(
                lambda: self.from_pod(f"{source} {GATEWAY} solicit {GATEWAY}"))
        done["a pod's advertisement"] = self.learns(lambda: self.from_pod(
            f"{self.local} ff02::1 advert", f"{self.local} {GATEWAY} advert hidden",
            f"{own} {GATEWAY} advert", f"{self.local} {GATEWAY} redirect {dual.OUTSIDE}",
            f"{own} {GATEWAY} claim {goal.address6}", f"{own} {GATEWAY} claim {GATEWAY}"))
        done["a member's advertisement"] = self.learns(lambda: dual.forge(
            self.n2, "weft-vx", f"{self.tunnel_mac} fe80::77 ff02::1 advert"))
        return done

    def ports(self):
        return {f"{place.name} -> port of {address}": self.knocks(place, address)
                for place in (self.attacker, self.far)
                for address in (dual.node_address(self.n1), dual.card_of(self.n1))}


def check_gateway_port(scene):
    """From the pod's own address, which passes the source check."""
    before = scene.n1.drop_counters()["drop_weft_port_not_node"]
    asker = scene.attacker.popen(*traffic.python("tcp"), "ask", f"{GATEWAY}%eth0", WEFT_PORT, 0,
                                 scene.attacker.address6)
    wait_until(lambda: scene.n1.drop_counters()["drop_weft_port_not_node"] > before, 20,
               "Weft's port at the gateway's address to drop a packet", [asker])
    asker.kill()
    asker.wait()


def test_dual_attacks():
    with DualCluster(2, settings=SETTINGS) as cluster:
        scene = Scene(cluster)
        wanted = dual.state(scene.n1)
        check_gateway_port(scene)
        done = {**scene.ports(), **scene.attacks()}
        assert [name for name in done if done[name]] == [], "attacks that worked"
        assert dual.state(scene.n1) == wanted, "IPv6 objects of n1"
        counters = scene.n1.drop_counters()
        assert counters["drop_spoofed_by_pod"] >= 4 and counters["drop_forged_pod_address"] >= 1, (
            f"counted: {counters}")
        traffic.assert_all_answer([(scene.far, pod.address6, pod.name)
                               for pod in (scene.attacker, scene.beside)])
        step(f"{len(done)} attacks fail")
        assert scene.knocks(scene.router, dual.card_of(scene.n1)), "the port is closed to hosts too"
        for node in cluster.nodes:
            node.agent.stop()
            node.run("nft", "delete", "table", "inet", "weft")
        done = scene.attacks()
        assert [name for name in done if not done[name]] == [], "attacks that never work"
        step("without the table they work")
