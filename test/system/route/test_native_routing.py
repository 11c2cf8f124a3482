# SPDX-License-Identifier: Apache-2.0
"""Native routes (protocol.md 3.12). n1 and n2 get them; n3 does not want them; n4 wants them, but
its strict source check drops such packets. They are switched on and off and outlive restarts
without a lost packet, let no stranger in, are repaired, and give way to the tunnel when a switch
filters."""

import pytest

from wefttest import Cluster, NotYet, mtu, verdicts, wait_until
from wefttest.access import open_host
from wefttest.layout import RANGE
from wefttest.monitor import Monitor
from wefttest.routes import device, wait_device
from wefttest.services import Service, add_engine, service_rules
from wefttest.traffic import (
    Capture,
    Stream,
    Traffic,
    ask,
    assert_all_answer,
    matrix,
    ping,
    python,
    serving,
    spoof,
)

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.cores(0.25)]

COUNT, PORT = 500, 7100  # of forged frames

GUARD = "only members use native routes"


@pytest.fixture(scope="module")
def cluster():
    with Cluster(4, ["--relay=off", "--allow-from=172.17.0.0/16"]) as made:
        yield made


@pytest.fixture(scope="module")
def pods(cluster):
    made = cluster.attach_pods(1)
    cluster.wait_connected()
    return made


def restart(node, mode):
    node.agent.restart(*node.agent.options_with(f"--native-routing={mode}"))


def on_card(node):
    """Weft's routes and neighbours there, and the MACs that it accepts."""
    sets = [item["set"] for item in node.weft_table() if "set" in item]
    return (node.run("ip", "route", "show", "dev", "eth0", "proto", "87"),
            sorted(node.run("ip", "neigh", "show", "dev", "eth0", "nud", "permanent").splitlines()),
            [sorted(map(str, s.get("elem", []))) for s in sets if s["name"] == "native_sources"])


def test_switching_on_loses_nothing(cluster, pods):
    a, b, plain, strict = pods
    strict.node.sysctl("net/ipv4/conf/all/rp_filter", 1)
    with Traffic(a, b) as traffic, Stream(a, strict, port=7001) as tried:
        for pod in (a, b, strict):
            restart(pod.node, "auto")
        wait_device(a, b, "eth0")
        tried.wait_more(1000)
        traffic.assert_unharmed()
        assert tried.end()["lost"] == 0, "lost towards a node that drops native packets"
    for pod, why in ((plain, "--native-routing=off"), (strict, "rp_filter=1")):
        row = verdicts.path_of(a.node, pod.node)
        assert not row["native"] and why in row["why"], f"{pod.node.name} is shown as {row}"
        assert (device(a, pod), device(pod, a)) == ("weft-vx",) * 2, f"routes of {pod.name}"
    assert verdicts.path_of(a.node, b.node)["native"], "weftctl peers hides the native route"
    assert_all_answer(matrix(cluster, pods))


def test_traffic_needs_no_tunnel(cluster, pods):
    """With the tunnel closed, and beside Docker's policy. Pods see each other's addresses."""
    a, b, *_ = pods
    mtu.cut_into_frames(cluster)
    verdicts.firewall(b.node, inbound=f"{verdicts.TUNNEL} ip saddr {a.node.address} drop")
    b.node.run("iptables-nft", "-P", "FORWARD", "DROP")
    wait_until(lambda: ping(a, b.address, 1) is None and
               "ACCEPT" in b.node.run("iptables-nft", "-S", "FORWARD"), 30, "an opened FORWARD")
    with serving([b], 8080):
        assert ask(a, b.address, 8080, 1 << 20)["client"] == a.address
        service, own = Service(0, b), a.node.overlay_address()
        a.node.nft(service_rules([service]))
        for client in (cluster.router, a):
            assert ask(client, a.node.address, service.node_port)["client"] == own
        a.node.nft("delete table ip kube")
        assert ask(add_engine(a.node), b.address, 8080)["client"] == own
        a.node.ip("link del docker0")
    mtu.set_card(cluster, b.node, 1400)
    mtu.wait_route(a.node, b, 1350)
    mtu.assert_carries(a, b, 1350)
    mtu.set_card(cluster, b.node, 1500)
    mtu.wait_route(a.node, b, 1450)
    verdicts.firewall(b.node)
    b.node.run("iptables-nft", "-P", "FORWARD", "ACCEPT")


def forged(place, card, gateway_mac, mac, source, target):
    """How many of the forged packets reach the target."""
    capture = Capture(target)
    spoof(place, "udp", card, gateway_mac, mac, source.address, target.address, PORT, COUNT)
    assert ping(source, target.address) is None, "a ping behind them"
    return capture.end().tokens


def test_no_stranger_gets_in(cluster, pods):
    a, b, plain, _ = pods
    node, stranger = a.node, "02:00:00:00:00:66"
    engine = node.add_netns("forger")
    node.ip("link add docker0 address 02:00:00:00:00:17 up type veth peer name eth0 netns forger")
    engine.ip("link set eth0 up")
    node.sysctl("net/ipv4/conf/docker0/forwarding", 1)

    def from_lan(mac, target=a):
        return forged(cluster.router, "eth0", node.macs[0], mac, b, target)
    before = node.drop_counters()["drop_forged_pod_address"]
    assert [from_lan(stranger), from_lan(stranger, plain), from_lan(plain.node.macs[0]),
            forged(engine, "eth0", "02:00:00:00:00:17", b.node.macs[0], b, a)] == [0] * 4, (
        "from the LAN to a pod and to a remote pod, from a node without native routes, and "
        "from a container with a member's MAC")
    node.ip("link del docker0")  # or the next step would see it get its IPv6 address
    assert node.drop_counters()["drop_forged_pod_address"] >= before + 4 * COUNT, (
        "they were not counted")
    assert [forged(b.node, "eth0", node.macs[0], b.node.macs[0], source, a)
            for source in (b, plain)] == [COUNT, 0], "from a member, as its own pod and another"
    capture = Capture(a)
    tunnel = node.json("ip", "-j", "link", "show", "weft-vx")[0]["address"]
    spoof(b, "vxlan", node.overlay_address(), 6785, 6785, tunnel, plain.address, a.address, PORT,
          COUNT)
    assert capture.end().tokens == 0, "VXLAN from a pod, over the native route"
    open_host(node, node, b)
    with serving([node], 7787):
        assert b.json(*python("tcp"), "knock", f"{node.overlay_address()},6785,7787") == []
    node.weftctl("route", "remove", node.name)
    wait_until(lambda: "route_host_pods" not in node.run("nft", "list", "sets"), 30,
               "the host to close")
    node.agent.stop()
    rule = next(item["rule"] for item in node.weft_table()
                if GUARD in item.get("rule", {}).get("comment", ""))
    node.nft(f"delete rule inet weft {rule['chain']} handle {rule['handle']}")
    assert from_lan(stranger) == COUNT, f"without the rule '{GUARD}'"
    node.agent.start()
    node.agent.wait_ready()


def test_restarts_change_nothing(pods):
    """A restarted agent has not heard of a dead one, and a silent one is no reason to move."""
    a, b, *_ = pods
    monitors = [Monitor(pod.node) for pod in (a, b)]
    with Traffic(a, b) as traffic:
        for pod in (a, b):
            pod.node.agent.kill()
        a.node.agent.start()
        verdicts.wait_path(a.node, b.node, "silent")
        b.node.agent.start()
        verdicts.wait_path(b.node, a.node, "reachable")
        traffic.assert_unharmed()
    assert [monitor.end() for monitor in monitors] == [[], []], "changes in the kernels"


def test_routes_to_an_unheard_node_stay(cluster, pods):
    """No agent can tell n1 of n2."""
    a, b, *_ = pods
    before = on_card(a.node)
    for node in cluster.nodes:
        node.agent.kill()
    for node in cluster.nodes:
        if node is not b.node:
            node.agent.start()
    wait_until(lambda: verdicts.path_of(a.node, b.node).get("state") == "not heard of" and
               verdicts.path_of(a.node, cluster.nodes[3])["path"] == "reachable", 60, "n2 unheard")
    assert on_card(a.node) == before, "objects on the card"
    b.node.agent.start()
    verdicts.wait_path(a.node, b.node, "reachable")
    assert on_card(a.node) == before, "objects on the card, after its record"


def test_objects_on_the_card_are_repaired(pods):
    a, b, *_ = pods
    node, before = a.node, on_card(a.node)
    for damage in ("ip route flush dev eth0 proto 87", "ip neigh flush dev eth0 nud permanent",
                   "nft flush set inet weft native_sources",
                   "ip link set eth0 down; ip link set eth0 up"):
        node.run("sh", "-c", damage, check=False)
        wait_until(lambda: on_card(node) == before or NotYet(str(on_card(node))), 30, damage)
    repairs = node.agent.status()["kernel"]["repairs"]
    node.ip(f"addr del {node.address}/24 dev eth0\naddr add {node.address}/24 dev eth0")
    wait_until(lambda: on_card(node) == before or NotYet(str(on_card(node))), 60, "a lost address")
    now = node.agent.status()["kernel"]["repairs"]
    assert {kind for kind in now if now[kind] > repairs[kind]} <= {"underlay"}
    b.node.ip("link set eth0 address 02:57:00:00:00:99")
    wait_until(lambda: "02:57:00:00:00:99" in str(on_card(node)[2]), 30, "a new MAC is accepted")
    assert b.node.macs[0] not in str(on_card(node)), "the old MAC stays"
    wait_until(lambda: ping(a, b.address, 1) is None, 30, "a ping")


def test_tunnel_takes_over_while_a_switch_filters(cluster, pods):
    """In one direction only, as a cloud's check of one node's sources."""
    a, b, *_ = pods
    cluster.underlay.nft(f"""table netdev cloud {{
        chain port {{ type filter hook ingress device n1 priority 0; ip saddr {RANGE} drop; }}
    }}
    """)
    assert ping(a, b.address, 1), "the filter does not filter"
    wait_device(a, b, "weft-vx", 90)
    assert ping(a, b.address) is None, "a ping through the tunnel"
    assert not verdicts.path_of(a.node, b.node)["native"]
    cluster.underlay.nft("delete table netdev cloud")
    wait_device(a, b, "eth0", 60)


def test_switching_off_and_a_reset_leave_nothing(pods):
    a, b, *_ = pods
    with Traffic(a, b) as traffic:
        restart(a.node, "off")
        wait_device(a, b, "weft-vx")
        traffic.assert_unharmed()
    assert a.node.macs[0] not in str(on_card(b.node)), "n2 still accepts n1's MAC"
    wait_until(lambda: on_card(a.node) == ("", [], []) or NotYet(str(on_card(a.node))), 60,
               "nothing left on the card", poll_s=1)
    assert on_card(b.node)[1], "n2 has no neighbour for n4"
    b.node.agent.stop()
    b.node.run("weftd", "--reset=force")
    assert on_card(b.node) == ("", [], []), "left after a reset"
