# SPDX-License-Identifier: Apache-2.0
"""Routes through a node. n2 and n3 have a second card in the LAN "home", and n1 is far away."""

import time
from types import SimpleNamespace

import pytest

from wefttest import NotYet, access, dual, metrics, policies, step, tracing, traffic, wait_until
from wefttest.access import LAN, LAN6, lan_address, wait_source
from wefttest.layout import OUTSIDE
from wefttest.names import add_container
from wefttest.relays import both, cut, wait_relays
from wefttest.traffic import Dial
from wefttest.verdicts import wait_whole

pytestmark = [pytest.mark.ci, pytest.mark.cores(0.25)]

# Counts what n1 would send towards its default gateway, and lets nothing come back from there.
WATCH = f"""table inet watch {{
    counter leaked {{}}
    chain out {{
        type filter hook postrouting priority 0
        oifname eth1 ip daddr {LAN} counter name leaked drop
    }}
}}
"""


@pytest.fixture(scope="module")
def cluster():
    with dual.DualCluster(3, [*dual.FLAGS, metrics.OPEN]) as made:
        yield made


@pytest.fixture(scope="module")
def world(cluster):
    n1, n2, n3 = cluster.nodes
    n1.nft(WATCH)
    wait_whole(cluster.nodes)
    return SimpleNamespace(n1=n1, n2=n2, n3=n3, nas=access.add_lan(cluster, "home", [n2, n3]),
                           web=add_container(n1, "web", "shop"),
                           blog=add_container(n1, "blog", "blog"))


@pytest.fixture
def rig(cluster, world):
    add_route(world, LAN, "n2,n3")
    wait_source(world.web, world.nas, lan_address(world.n2))
    yield world
    for route in world.n1.weftctl_json("route", "list")["routes"]:
        world.n1.weftctl("route", "remove", route["prefix"])
    access.wait_no_leftovers(cluster.nodes)


def add_route(rig, prefix, gateways, scope="--network=shop"):
    access.offer(rig.n1, [rig.n2, rig.n3], "route", "add", prefix, "via", gateways, scope)


def leaked(node):
    """Since the last call."""
    return node.json("nft", "-j", "reset", "counter", "inet", "watch",
                     "leaked")["nftables"][1]["counter"]["packets"]


def assert_only_web_arrives(rig, *others, address=None):
    with traffic.listen(rig.nas, False, "udp", 446) as server:
        for place in others:
            traffic.send_datagrams(place, address or rig.nas.address, [446])
        wait_source(rig.web, rig.nas, lan_address(rig.n2))
        traffic.assert_silent(server)


def test_other_networks_and_hosts_keep_their_way(rig):
    leaked(rig.n1)
    assert_only_web_arrives(rig, rig.blog)
    assert leaked(rig.n1) == 1
    assert rig.n1.route_to(rig.nas.address)[0] == "eth1"
    for node in (rig.n1, rig.n2):
        policies.assert_ruleset_parses(node)


def test_gateway_refuses_what_another_node_lets_through(rig):
    way = rig.n1.json("ip", "-j", "route", "show", "table", "6785", "metric", "1")[0]
    rig.n1.ip(f"route add {LAN} via {way['gateway']} dev weft-vx onlink")
    assert_only_web_arrives(rig, rig.blog, rig.n1)
    add_route(rig, rig.nas.address, "n2,n3")
    rig.n1.weftctl("route", "remove", LAN)
    rig.n2.agent.wait_status(lambda status: [route["prefix"] for route in status["routes"]] ==
                             [f"{rig.nas.address}/32"], "only the narrow route")
    rig.nas.ip("addr add 192.168.1.6/24 dev eth0")
    assert_only_web_arrives(rig, rig.web, address="192.168.1.6")
    rig.n1.ip(f"route del {LAN}")


def test_lan_cannot_begin_a_connection(rig):
    rig.nas.ip(f"route add default via {lan_address(rig.n2)}")
    with traffic.listen(rig.web, False, "udp", 446) as server:
        traffic.send_datagrams(rig.nas, rig.web.address, [446])
        wait_source(rig.web, rig.nas, lan_address(rig.n2))
        traffic.assert_silent(server)
    rig.nas.ip("route del default")


def test_new_pod_takes_the_route_from_its_first_packet(rig):
    leaked(rig.n1)
    pod = add_container(rig.n1, "new", "shop")
    wait_source(pod, rig.nas, lan_address(rig.n2))
    assert leaked(rig.n1) == 0
    pod.remove()


def test_namespace(rig):
    inside, outside = rig.n1.add_pod("inside", ns="team"), rig.n1.add_pod("outside", ns="shop")
    access.offer(rig.n1, [rig.n2], "route", "add", LAN, "via", "n2", "--network=shop",
                 "--namespace=team")
    wait_source(inside, rig.nas, lan_address(rig.n2))
    assert_only_web_arrives(rig, outside)


def test_internal_network_has_no_way_out(rig):
    pod = add_container(rig.n1, "vault", "shop", "weft/internal")
    pod.run("ip", "route", "replace", "default", "via", "169.254.1.1", "dev", "eth0", "onlink")
    assert_only_web_arrives(rig, pod)
    pod.remove()


def test_egress_policy_holds(rig):
    only_smb = policies.rule([policies.block(LAN)], [policies.port(445)])
    policies.load_policies([rig.n1], [policies.policy("smb", {}, egress=[only_smb], ns="default")])
    traffic.assert_verdicts([Dial(rig.web, rig.nas, "tcp/445")], [Dial(rig.web, rig.nas, "tcp/22")])
    policies.load_policies([rig.n1], [])


@pytest.mark.parametrize("command", [("add", LAN, "via", "n2", "--network=blog"), ("remove", LAN)],
                         ids=["replaced", "removed"])
def test_open_connections_end_with_their_route(rig, command):
    with (traffic.listen(rig.nas, False, "udp", 446) as server,
          traffic.udp_socket(rig.web, rig.nas.address) as client):
        for _ in range(20):
            client.sendto(b"?", (rig.nas.address, 446))
            server.sendto(*traffic.receive(server, "a question"))
            traffic.receive(client, "an answer")
        rig.n1.weftctl("route", *command)
        leaked(rig.n1)
        wait_until(lambda: client.sendto(b"?", (rig.nas.address, 446)) and leaked(rig.n1), 10,
                   "the flow to take the default route")


def test_own_lan_wins(cluster, rig):
    rig.n1.weftctl("route", "remove", LAN)
    near = access.add_lan(cluster, "office", [rig.n1])
    add_route(rig, LAN, "n2")
    wait_source(rig.web, near, lan_address(rig.n1))
    rig.n1.ip("link del eth2")
    wait_source(rig.web, rig.nas, lan_address(rig.n2))


def test_gateway_is_no_router_between_its_bridges(rig):
    machines = [rig.n3.add_netns(f"vm{i}") for i in range(2)]
    for i, vm in enumerate(machines):
        vm.address, own = f"172.20.{i}.2", f"172.20.{i}.1"
        rig.n3.ip(f"""link add br{i} up type bridge
                      addr add {own}/24 dev br{i}
                      link add tap{i} up master br{i} type veth peer eth0 netns {vm.name}""")
        vm.ip(f"addr add {vm.address}/24 dev eth0\nlink set eth0 up\nroute add default via {own}")
    add_route(rig, "172.20.0.0/16", "n3")
    traffic.wait_open(*(Dial(rig.web, vm) for vm in machines))
    traffic.assert_verdicts([Dial(rig.web, machines[1])], [Dial(*machines)])


def test_partner_sees_one_address(cluster, rig):
    add_route(rig, OUTSIDE, "n3")
    for node in cluster.nodes:
        pod = add_container(node, f"caller-{node.name}", "shop")
        wait_source(pod, cluster.outside, "198.51.100.23", OUTSIDE)
        pod.remove()
    wait_source(rig.blog, cluster.outside, "198.51.100.21", OUTSIDE)


def test_ipv6(rig):
    add_route(rig, LAN6, "n3")
    wait_source(rig.web, rig.nas, "fd00:1::13", rig.nas.address6)
    policies.assert_ruleset_parses(rig.n1)


def test_gateway_whose_firewall_drops_forwarded_packets(rig):
    """Docker and ufw both set this policy."""
    rig.n2.run("iptables", "-P", "FORWARD", "DROP")
    wait_source(rig.web, rig.nas, lan_address(rig.n2))


def test_trace_follows_the_route(rig):
    _, text = tracing.trace_once(rig.n1, ["web", rig.nas.address, "udp/445"],
                                 (rig.web, rig.nas.address, 445))
    assert "leaves n2" in text and "leaves by eth2" in text
    _, text = tracing.trace_once(rig.n1, ["blog", rig.nas.address, "udp/445"],
                                 (rig.blog, rig.nas.address, 445))
    assert "not open to this sender, only to shop" in " ".join(text.split())


def test_pods_come_and_go_under_a_stream(rig):
    def users(node):
        sets = [item["set"] for item in node.weft_table() if "elem" in item.get("set", {})]
        keys = [key for one in sets if one["name"].startswith("route_") for key in one["elem"]]
        return {key["concat"][-1] if "concat" in key else key for key in keys}
    with traffic.Stream(rig.web, rig.nas, rate=2000) as stream:
        for number in range(20):
            add_container(rig.n1, f"brief{number}", "shop").remove()
        stream.assert_no_loss()
    for node in (rig.n1, rig.n2):
        wait_until(lambda node=node: users(node) == {rig.web.address}, 30, "old pods to go")
        assert "table inet weft" not in node.agent.log_text()


def test_restarts_lose_nothing(rig):
    add_route(rig, LAN, "n2")
    with traffic.Stream(rig.web, rig.nas, rate=500) as stream:
        for node in (rig.n1, rig.n2):
            node.agent.restart(kill=True)
            wait_whole([rig.n1, rig.n2])
            stream.wait_more(200)
        stream.assert_no_loss()


def test_lost_ip_rule_is_repaired_and_nothing_leaks(rig):
    leaked(rig.n1)
    rig.n1.ip("rule del priority 678")
    wait_source(rig.web, rig.nas, lan_address(rig.n2))
    assert leaked(rig.n1) == 0


@pytest.mark.parametrize("words, code, sentence", [
    ("0.0.0.0/1 via n2", 1, "would capture the pods' own range, 10.32.0.0/12"),
    ("10.33.0.0/24 via n2", 1, "would capture the pods' own range"),
    ("169.254.169.254 via n2", 1, "link-local"),
    ("192.168.1.5/24 via n2", 2, "did you mean 192.168.1.0/24?"),
    ("192.168.2.0/24 via n9", 1, "no node 'n9'"),
    ("192.168.2.0/24 via n2,n2", 2, "without duplicates"),
    ("nas via n2", 2, "expected a prefix"),
])
def test_refusal(world, words, code, sentence):
    said = world.n1.weftctl_refusal("route", "add", *words.split(), "--network=shop", code=code)
    assert sentence in said and said.count("\n") == 1


@pytest.mark.slow
def test_relayed_pair(cluster, rig):
    add_route(rig, LAN, "n2")
    cut(cluster, *both(rig.n1, rig.n2))
    wait_relays(rig.n1, rig.n2, True)
    wait_source(rig.web, rig.nas, lan_address(rig.n2))
    cut(cluster)
    wait_relays(rig.n1, rig.n2, False)


@pytest.mark.slow
def test_next_gateway_takes_over_and_then_packets_are_refused(cluster, world):
    """It comes last, because it ends two nodes."""
    rig = world
    add_route(rig, LAN, "n2,n3")
    wait_source(rig.web, rig.nas, lan_address(rig.n2))
    leaked(rig.n1)
    cluster.power_off(rig.n2)
    begun = time.monotonic()
    wait_source(rig.web, rig.nas, lan_address(rig.n3))
    step(f"n3 took over after {time.monotonic() - begun:.1f} s")
    assert "n2 (down), n3" in rig.n1.weftctl("route", "list")
    assert f"{LAN} has lost its gateway n2" in rig.n1.weftctl("status", check=False).stdout
    metrics.wait_samples(cluster, rig.n1, {
        f"weft_route_gateway_up{{prefix={LAN},gateway={name}}}": is_up
        for name, is_up in (("n2", 0), ("n3", 1))})
    cluster.power_off(rig.n3)
    rig.n1.agent.wait_status(lambda status: f"affects the route to {LAN}" in str(status["faults"]),
                             "a fault that names the route")

    def is_refused():
        said = rig.web.run("ping", "-c1", "-W1", rig.nas.address, check=False).stdout
        return "Unreachable" in said or NotYet(said)
    wait_until(is_refused, 30, "a refusal")
    assert leaked(rig.n1) == 0
