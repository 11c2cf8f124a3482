# SPDX-License-Identifier: Apache-2.0
"""Weft forwards only its own traffic. A neighbour on the nodes' link, and root on another node, use
n1 as their router. Behind n1's second card is a private network with a printer."""

import contextlib
import os
import select
import socket

import pytest

from wefttest import Cluster, NotYet, dual, traffic, wait_until
from wefttest.firewalls import DOCKER, load, wait_ours
from wefttest.layout import NAT_ADDRESS, NAT_ROUTER, UNDERLAY
from wefttest.place import Netns
from wefttest.tracing import trace
from wefttest.traffic import Dial, assert_verdicts, wait_open

pytestmark = pytest.mark.cores(0.25)

PORT = 7100
PRINTER, PRINTER6 = NAT_ROUTER, "fd00:2::2"
NEIGHBOUR, NEIGHBOUR6 = f"{UNDERLAY}.1", f"{dual.LAN}:1"
both_families = pytest.mark.parametrize("six", [False, True], ids=["ipv4", "ipv6"])


class Scene:
    def __init__(self, cluster):
        self.n1, self.n2 = n1, n2 = cluster.nodes
        self.near, self.far = cluster.attach_pods(1)
        self.neighbour, self.printer = cluster.router, Netns(cluster.underlay, "nat-n1")
        dual.reach(self.near, self.far.address6)
        for device in ("all", "eth0", "eth1"):
            n1.sysctl(f"net/ipv4/conf/{device}/rp_filter", 0)
        n1.ip("addr add fd00:2::15/64 dev eth1 nodad")
        self.printer.ip(f"""addr add {PRINTER6}/64 dev n1-nat nodad
                            route add default via {NAT_ADDRESS}
                            route add default via fd00:2::15""")
        self.neighbour.ip(f"""route add default via {n1.address}
                              route add default via {dual.card_of(n1)}""")
        for printer, pod in ((PRINTER, self.near.address), (PRINTER6, self.near.address6)):
            hop = n2.json("ip", "-j", "route", "get", pod)[0]["gateway"]
            n2.ip(f"route add {printer} via {hop} dev weft-vx onlink")

    def fate(self, sender, source, receiver, address):
        """Sends a datagram. Returns "arrived", or the name of n1's counter that has dropped it."""
        six, before = ":" in address, self.n1.drop_counters()

        def outcome():
            if select.select([server], [], [], 0)[0]:
                return "arrived"
            risen = [name for name, n in self.n1.drop_counters().items() if n > before[name]]
            return " ".join(risen) or NotYet("it is under way")
        with (traffic.listen(receiver, six, "udp", PORT) as server,
              traffic.new_socket(sender, six, socket.SOCK_RAW, socket.IPPROTO_RAW) as raw):
            raw.sendto(traffic.udp_packet(source, address, (PORT, PORT)), (address, 0))
            return wait_until(outcome, 30, f"a datagram from {source} to {address}")

    def transit(self, six=False):
        return self.fate(self.neighbour, NEIGHBOUR6 if six else NEIGHBOUR, self.printer,
                         PRINTER6 if six else PRINTER)


def address_of(pod, six):
    return pod.address6 if six else pod.address


@pytest.fixture(scope="module")
def scene():
    with dual.DualCluster(2) as cluster:
        yield Scene(cluster)


@contextlib.contextmanager
def as_router(scene):
    """Docker and VPNs switch forwarding on for the whole host."""
    scene.n1.sysctl("net/ipv4/ip_forward", 1)
    wait_until(lambda: scene.transit() == "arrived", 30, "n1 to forward")
    yield
    scene.n1.sysctl("net/ipv4/ip_forward", 0)
    wait_open(Dial(scene.near, scene.printer, address=PRINTER), Dial(scene.far, scene.near))


@both_families
@pytest.mark.parametrize("which", ["near", "far"])
def test_neighbour_reaches_no_pod(scene, which, six):
    pod, source = getattr(scene, which), NEIGHBOUR6 if six else NEIGHBOUR
    assert scene.fate(scene.neighbour, source, pod, address_of(pod, six)) == "drop_outsider_to_pod"


@both_families
def test_neighbour_does_not_reach_the_private_network(scene, six):
    assert scene.transit(six) == "drop_transit"


@both_families
def test_neighbour_cannot_use_a_pods_address(scene, six):
    """It would be masqueraded, and pass an input firewall that admits the range."""
    n1, source = scene.n1, address_of(scene.far, six)
    for place, address in ((scene.printer, PRINTER6 if six else PRINTER),
                           (n1, dual.card_of(n1) if six else n1.address)):
        assert scene.fate(scene.neighbour, source, place, address) == "drop_forged_pod_address"


@both_families
def test_other_node_does_not_reach_the_private_network(scene, six):
    source, printer = address_of(scene.far, six), PRINTER6 if six else PRINTER
    assert scene.fate(scene.far, source, scene.printer, printer) == "drop_transit"
    assert_verdicts([Dial(scene.near, scene.printer, address=printer)])


def test_router_forwards_for_others_but_not_to_pods_or_from_the_overlay(scene):
    near, far = scene.near, scene.far
    with as_router(scene):
        assert scene.transit(six=True) == "arrived"
        assert scene.fate(scene.neighbour, NEIGHBOUR, near, near.address) == "drop_outsider_to_pod"
        assert scene.fate(far, far.address, scene.printer, PRINTER) == "drop_transit"
    assert scene.transit() == "drop_transit"


def test_restarted_agent_knows_which_cards_it_has_opened(scene):
    scene.n1.agent.restart()
    scene.n1.agent.wait_first_pass()
    assert scene.transit() == "drop_transit"


def test_trace_names_the_setting(scene):
    report = trace(scene.n1, [NEIGHBOUR, scene.near.address, "udp/53"], "dropped",
                   (scene.neighbour, scene.near.address))
    assert "WEFT_ALLOW_FROM" in str(report["notes"])


def test_listed_network_reaches_pods_also_beside_docker(scene):
    n1, near, far = scene.n1, scene.near, scene.far
    load(n1, "iptables-nft", DOCKER)
    n1.agent.restart(*n1.agent.options, f"--allow-from={UNDERLAY}.0/29,{NEIGHBOUR6}/128")
    wait_ours(n1, 5)
    assert f"-s {UNDERLAY}.0/29" in n1.run("iptables-nft", "-S", "FORWARD")
    assert_verdicts(allowed=[Dial(scene.neighbour, near), Dial(scene.neighbour, far, "udp/53"),
                             Dial(scene.neighbour, near, address=near.address6)],
                    refused=[Dial(scene.printer, near),
                             Dial(scene.printer, near, address=near.address6),
                             Dial(scene.neighbour, scene.printer, address=PRINTER6)])


@pytest.mark.parametrize("card", ["eth0", "eth1"])
def test_virtual_machine_on_the_hosts_bridge_stays_reachable(card):
    """br_netfilter shows its frames to the forward hook, although the host does not route them."""
    if not os.path.isdir("/proc/sys/net/bridge"):
        pytest.skip("this kernel lacks br_netfilter")
    with Cluster(1, start=False) as cluster:
        node, = cluster.nodes
        client, own = {"eth0": (cluster.router, node.address),
                       "eth1": (Netns(cluster.underlay, "nat-n1"), NAT_ADDRESS)}[card]
        machine, address = node.add_netns("vm"), own.rpartition(".")[0] + ".99"
        node.sysctl("net/bridge/bridge-nf-call-iptables", 1)
        node.ip(f"""link add br0 up type bridge
                    addr flush dev {card}
                    link set {card} master br0
                    addr add {own}/24 dev br0
                    route replace default via {NAT_ROUTER}
                    link add tap0 up master br0 type veth peer name eth0 netns vm""")
        machine.ip(f"addr add {address}/24 dev eth0\nlink set eth0 up")
        cluster.start_agents()
        node.agent.wait_first_pass()
        assert "br0" in node.run("nft", "list", "set", "inet", "weft", "forwarding_enabled")
        assert_verdicts([Dial(client, machine, address=address)])
