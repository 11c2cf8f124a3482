# SPDX-License-Identifier: Apache-2.0
"""The cluster of docs/guides/homes.md. n1 is behind a cloud's one-to-one NAT. n2 and n3 are in two
homes, with the same private address, and n4 is beside n2. Nobody has a setting for that. The home
routers forget UDP after 30 s, and are of one kind after the other. At the end n5 joins in the
cloud, and n1 dies."""

import itertools

import pytest

from wefttest import Cluster, NotYet, traffic, wait_until
from wefttest.layout import BEYOND, NAT_ADDRESS, NAT_ROUTER
from wefttest.place import Netns
from wefttest.relays import restart_together, under_stream, wait_relays
from wefttest.vm import encrypted

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(900),
              pytest.mark.kernel("wireguard")]

BESIDE, CLOUD, CLOUD2, RATE_HZ = "10.0.2.16", "172.31.0.5", "172.31.1.5", 40


def set_address(node, address):
    node.ip(f"""addr flush dev eth1\naddr add {address}/24 dev eth1
                route add default via {NAT_ROUTER} dev eth1 onlink""")


class Homes(Cluster):
    def box(self, node):
        return Netns(self.underlay, f"nat-{node.name}")

    def set_router(self, node, ports="", strangers="drop", outer=None):
        """The router restarts, and forgets its mappings."""
        box = self.box(node)
        box.nft(f"""flush ruleset
            table ip nat {{
                chain out {{ type nat hook postrouting priority srcnat
                             oifname eth1 masquerade {ports}; }}
                chain in {{ type filter hook input priority 0; iifname eth1 {strangers}; }}
            }}""")
        for name in "udp_timeout", "udp_timeout_stream":
            box.sysctl(f"net/netfilter/nf_conntrack_{name}", 30)
        if outer:
            box.ip(f"addr flush dev eth1\naddr add {outer}/24 dev eth1")
        box.run("conntrack", "-F")

    def keep_ports(self):
        """n2 and n4 race for one port, so n2 may get another one towards n3 than towards n1.
        Here it always does."""
        _, n2, n3, _ = self.nodes
        self.set_router(n3, outer=f"{BEYOND}.43")
        self.set_router(n2, "fully-random", outer=f"{BEYOND}.42")
        box, flow = self.box(n2), f"src={NAT_ADDRESS} dst={BEYOND}.43 sport=6786 dport=6786"
        wait_until(lambda: flow in box.run("conntrack", "-L"), 90, "a wrong mapping", poll_s=1)
        box.nft("flush chain ip nat out\nadd rule ip nat out oifname eth1 masquerade")

    def put_in_cloud(self, node, address):
        set_address(node, address)
        self.box(node).ip(f"route add {address} dev {node.name}-nat")
        self.box(node).nft(f"""table ip nat {{ chain in {{ type nat hook prerouting priority dstnat
                               iifname eth1 dnat to {address}; }}; }}""")

    def add_cloud_node(self):
        n1, n5 = self.nodes[0], self.add_node(5)
        n5.ip("link del eth0")
        n5.install()
        self.put_in_cloud(n5, CLOUD2)
        self.box(n1).ip("link add private type veth peer name private netns nat-n5")
        for node, own, other, to in (n1, 1, 2, CLOUD2), (n5, 2, 1, CLOUD):
            self.box(node).ip(f"""addr add 172.31.9.{own}/24 dev private
                                  link set private up
                                  route add {to} via 172.31.9.{other}""")
        n5.enrol("join", CLOUD, n1.weftctl("token").split()[-1])
        return n5

    def start_agents(self, extra=()):
        n1, n2, n3, n4 = self.nodes
        for node in self.nodes:
            node.ip("link del eth0")
            node.install()
        self.put_in_cloud(n1, CLOUD)
        self.box(n4).ip("link set n4-nat netns nat-n2")
        self.box(n2).ip(f"""link add home up type bridge
                            addr flush dev n2-nat
                            addr add {NAT_ROUTER}/24 dev home
                            link set n2-nat master home
                            link set n4-nat master home up""")
        set_address(n4, BESIDE)
        for node in n2, n3:
            self.set_router(node, "fully-random")
        n1.enrol("init")
        token = n1.weftctl("token").split()[-1]
        for node in n2, n3, n4:
            node.enrol("join", f"{BEYOND}.21", token)


def endpoint_of(node, peer):
    key = encrypted.public_key(peer)
    lines = node.run("wg", "show", "weft-wg", "endpoints").splitlines()
    return dict(map(str.split, lines)).get(key, "no such peer")


def wait_all_answer(pods):
    for a, b in itertools.product(pods, pods):
        encrypted.wait_reached(a, b.address)


def wait_well(nodes):
    for node in nodes:
        node.agent.wait_code("well", 120)


def wait_direct(a, b, outer):
    wait_until(lambda: endpoint_of(a, b).startswith(f"{outer}:") or NotYet(endpoint_of(a, b)), 180,
               f"a direct path from {a.name} to {b.name}", poll_s=1)
    wait_relays(a, b, False)


def stream_between_homes(pods, what, action, lossless=False):
    under_stream(pods[1], pods[2], what, action, lossless, RATE_HZ)


@pytest.fixture(scope="module")
def cluster():
    encrypted.skip_without_wg()
    with Homes(4) as made:
        yield made


@pytest.fixture(scope="module")
def pods(cluster):
    return cluster.attach_pods(1)


def test_homes_with_random_ports_meet_through_the_cloud(cluster, pods):
    _, n2, n3, n4 = cluster.nodes
    wait_all_answer(pods)
    assert wait_relays(n2, n3, True) == "n1"
    assert endpoint_of(n4, n2) == f"{NAT_ADDRESS}:6786"


def test_diagnosis_finds_no_fault(cluster):
    wait_well(cluster.nodes)
    for command in ("peers", "trace n2 n3", "test", "doctor"):
        print(cluster.nodes[1].run("weftctl", *command.split()))


def test_status_advises_a_relay_if_there_is_none(cluster, pods):
    n1, _, n3, _ = cluster.nodes
    n1.agent.restart(*n1.agent.options_with("--be-relay=off"), kill=True, ready=False)
    n3.agent.wait_status(lambda status: "WEFT_BE_RELAY=on" in str(status["faults"]),
                         "the advice to have a relay", seconds=120)
    n1.agent.restart(*n1.agent.options_with("--be-relay=on"), kill=True, ready=False)
    wait_all_answer(pods)


def test_routers_that_keep_ports_allow_direct_paths(cluster, pods):
    _, n2, n3, n4 = cluster.nodes
    stream_between_homes(pods, "routers that keep ports", cluster.keep_ports)
    wait_direct(n2, n3, f"{BEYOND}.43")
    wait_direct(n4, n3, f"{BEYOND}.43")
    assert endpoint_of(n2, n4) == f"{BESIDE}:6786"
    assert endpoint_of(n4, n2) == f"{NAT_ADDRESS}:6786"
    wait_well(cluster.nodes)
    print(n2.run("weftctl", "peers"))


def test_restarts_lose_nothing(cluster, pods):
    def restart_each():
        for node in cluster.nodes[:3]:
            node.agent.restart(kill=True)
        restart_together(cluster.nodes)
    stream_between_homes(pods, "restarts", restart_each, lossless=True)


def test_path_is_direct_again_with_a_new_key(cluster, pods):
    _, n2, n3, _ = cluster.nodes
    stream_between_homes(pods, "a new key", lambda: n3.weftctl("rotate-key", timeout_s=120))
    wait_direct(n2, n3, f"{BEYOND}.43")


def test_path_follows_a_new_outer_address(cluster, pods):
    def move():
        cluster.set_router(n3, outer=f"{BEYOND}.93")
        wait_until(lambda: not traffic.ping(pods[1], pods[2].address, 1), 30, "the new address")
    _, n2, n3, _ = cluster.nodes
    stream_between_homes(pods, "a new outer address", move)
    wait_direct(n2, n3, f"{BEYOND}.93")


def test_pods_answer_behind_routers_that_track_strangers(cluster, pods):
    def replace_routers():
        for node in cluster.nodes[1:3]:
            cluster.set_router(node, strangers="accept")
    stream_between_homes(pods, "routers that track strangers", replace_routers)
    wait_all_answer(pods)


def test_homes_find_a_second_cloud_node(cluster, pods):
    """No home is told n5's public address."""
    _, n2, n3, _ = cluster.nodes
    for node in n2, n3:
        cluster.set_router(node, "fully-random")
    assert wait_relays(n2, n3, True) == "n1"
    n5 = cluster.add_cloud_node()
    late = n5.pod("late").attach()
    for node in n2, n3:
        wait_direct(node, n5, f"{BEYOND}.25")
    wait_all_answer([*pods, late])


def test_machine_of_another_cloud_needs_no_setting(cluster, pods):
    n1, _, n3, *_ = cluster.nodes
    n6 = cluster.add_node(6)
    n6.ip("link del eth0")
    n6.install()
    cluster.put_in_cloud(n6, CLOUD)
    n6.enrol("join", f"{BEYOND}.21", n1.weftctl("token").split()[-1])
    wait_all_answer([*pods, n6.pod("other").attach()])
    wait_direct(n3, n6, f"{BEYOND}.26")
    cluster.power_off(n6)


def test_second_cloud_node_replaces_a_dead_relay(cluster, pods):
    n1, n2, n3, *_ = cluster.nodes
    stream_between_homes(pods, "the relay's machine dies", lambda: cluster.power_off(n1))
    assert wait_relays(n2, n3, True) == "n5"


def test_kernels_keep_the_mappings_alive_without_agents(cluster, pods):
    _, _, n3, _, n5, _ = cluster.nodes
    for node in cluster.nodes[1:5]:
        node.agent.kill()
    router = cluster.box(n3)
    router.run("bash", "-c", f"echo >/dev/udp/{BEYOND}.10/9")
    wait_until(lambda: "dport=9 " not in router.run("conntrack", "-L"), 90,
               "the router to forget an idle flow", poll_s=2)
    assert traffic.ping(n5.pods["late"], pods[2].address, 2) is None
