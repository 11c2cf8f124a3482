# SPDX-License-Identifier: Apache-2.0
"""Native routes (protocol.md 3.12). n1 and n2 get them; n3 does not want them; n4 wants them, but
its strict source check drops such packets. They are switched on and off and outlive restarts
without a lost packet, let no stranger in, are repaired, and give way to the tunnel when a switch
filters."""

import pytest

from wefttest import Cluster, NotYet, mtu, step, verdicts, wait_until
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
    spoof,
    start_server,
    stop,
)

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.cores(0.25),
              pytest.mark.time_limit(400)]

COUNT, PORT = 500, 7100  # of forged frames

GUARD = "only members use native routes"


def restart(node, mode):
    node.agent.stop()
    node.agent.start(*node.agent.options, f"--native-routing={mode}")
    node.agent.wait_ready()


def on_card(node):
    """Weft's routes and neighbours there, and the MACs that it accepts."""
    sets = [item["set"] for item in node.weft_table() if "set" in item]
    return (node.run("ip", "route", "show", "dev", "eth0", "proto", "87"),
            sorted(node.run("ip", "neigh", "show", "dev", "eth0", "nud", "permanent").splitlines()),
            [sorted(map(str, s.get("elem", []))) for s in sets if s["name"] == "native_sources"])


def switch_on(cluster, pods):
    a, b, plain, strict = pods
    strict.node.sysctl("net/ipv4/conf/all/rp_filter", 1)
    with Traffic(a, b) as traffic, Stream(a, strict, port=7001) as tried:
        for pod in (a, b, strict):
            restart(pod.node, "auto")
        wait_device(a, b, "eth0")
        tried.wait_more(1000)
        step("switched on: " + traffic.assert_unharmed())
        assert tried.end()["lost"] == 0, "lost towards a node that drops native packets"
    for pod, why in ((plain, "--native-routing=off"), (strict, "rp_filter=1")):
        row = verdicts.path_of(a.node, pod.node)
        assert not row["native"] and why in row["why"], f"{pod.node.name} is shown as {row}"
        assert (device(a, pod), device(pod, a)) == ("weft-vx",) * 2, f"routes of {pod.name}"
    assert verdicts.path_of(a.node, b.node)["native"], "weftctl peers hides the native route"
    assert_all_answer(matrix(cluster, pods))


def carry(cluster, a, b):
    """With the tunnel closed, and beside Docker's policy. Pods see each other's addresses."""
    mtu.cut_into_frames(cluster)
    verdicts.firewall(b.node, inbound=f"{verdicts.TUNNEL} ip saddr {a.node.address} drop")
    b.node.run("iptables-nft", "-P", "FORWARD", "DROP")
    wait_until(lambda: ping(a, b.address, 1) is None and
               "ACCEPT" in b.node.run("iptables-nft", "-S", "FORWARD"), 30, "an opened FORWARD")
    server = start_server(b, "tcp", b.name, 8080)
    assert ask(a, b.address, 8080, 1 << 20)["client"] == a.address, "the source"
    service = Service(0, b)
    a.node.nft(service_rules([service]))
    for client in (cluster.router, a):
        assert (ask(client, a.node.address, service.node_port)["client"] ==
                a.node.overlay_address()), f"the source of {client.name} through a NodePort"
    a.node.nft("delete table ip kube")
    assert ask(add_engine(a.node), b.address, 8080)["client"] == a.node.overlay_address(), (
        "the source of a container that its engine masquerades")
    a.node.ip("link del docker0")
    stop(server)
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


def attack(cluster, a, b, plain):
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
    assert node.drop_counters()["drop_forged_pod_address"] >= before + 4 * COUNT, (
        "they were not counted")
    assert [forged(b.node, "eth0", node.macs[0], b.node.macs[0], source, a)
            for source in (b, plain)] == [COUNT, 0], "from a member, as its own pod and another"
    capture = Capture(a)
    tunnel = node.json("ip", "-j", "link", "show", "weft-vx")[0]["address"]
    spoof(b, "vxlan", node.overlay_address(), 6785, 6785, tunnel, plain.address, a.address, PORT,
          COUNT)
    assert capture.end().tokens == 0, "VXLAN from a pod, over the native route"
    server = start_server(node, "tcp", "open", 7787)
    assert b.json(*python("tcp"), "knock", f"{node.overlay_address()},6785,7787") == [], (
        "agents that a pod reaches over the native route")
    stop(server)
    node.agent.stop()
    rule = next(item["rule"] for item in node.weft_table()
                if GUARD in item.get("rule", {}).get("comment", ""))
    node.nft(f"delete rule inet weft {rule['chain']} handle {rule['handle']}")
    assert from_lan(stranger) == COUNT, f"without the rule '{GUARD}'"
    node.agent.start()
    node.agent.wait_ready()


def outlive(a, b):
    """A restarted agent has not heard of a dead one, and a silent one is no reason to move."""
    monitors = [Monitor(pod.node) for pod in (a, b)]
    with Traffic(a, b) as traffic:
        for pod in (a, b):
            pod.node.agent.kill()
        a.node.agent.start()
        verdicts.wait_path(a.node, b.node, "silent")
        b.node.agent.start()
        verdicts.wait_path(b.node, a.node, "reachable")
        step("restarts: " + traffic.assert_unharmed())
    assert [monitor.end() for monitor in monitors] == [[], []], "changes in the kernels"


def outlive_unheard(cluster, a, b):
    """No agent can tell n1 of n2."""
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


def repair(a, b):
    node, before = a.node, on_card(a.node)
    for damage in ("ip route flush dev eth0 proto 87", "ip neigh flush dev eth0 nud permanent",
                   "nft flush set inet weft native_sources",
                   "ip link set eth0 down; ip link set eth0 up"):
        node.run("sh", "-c", damage, check=False)
        wait_until(lambda: on_card(node) == before or NotYet(str(on_card(node))), 30, damage)
    logged = len(node.agent.log_text())
    node.ip(f"addr del {node.address}/24 dev eth0\naddr add {node.address}/24 dev eth0")
    wait_until(lambda: on_card(node) == before or NotYet(str(on_card(node))), 60, "a lost address")
    for line in node.agent.log_text()[logged:].splitlines():
        assert "another program" not in line, f"after the card lost its address: {line}"
    b.node.ip("link set eth0 address 02:57:00:00:00:99")
    wait_until(lambda: "02:57:00:00:00:99" in str(on_card(node)[2]), 30, "a new MAC is accepted")
    assert b.node.macs[0] not in str(on_card(node)), "the old MAC stays"
    wait_until(lambda: ping(a, b.address, 1) is None, 30, "a ping")


def fall_back(cluster, a, b):
    """In one direction only, as a cloud's check of one node's sources."""
    cluster.underlay.nft(f"""table netdev cloud {{
        chain port {{ type filter hook ingress device n1 priority 0; ip saddr {RANGE} drop; }}
    }}
    """)
    assert ping(a, b.address, 1), "the filter does not filter"
    wait_device(a, b, "weft-vx")
    assert ping(a, b.address) is None, "a ping through the tunnel"
    a.node.agent.wait_log("back to the tunnel")
    step("a filter: back to the tunnel")
    cluster.underlay.nft("delete table netdev cloud")
    wait_device(a, b, "eth0", 60)


def switch_off(a, b):
    with Traffic(a, b) as traffic:
        restart(a.node, "off")
        wait_device(a, b, "weft-vx")
        step("switched off: " + traffic.assert_unharmed())
    assert a.node.macs[0] not in str(on_card(b.node)), "n2 still accepts n1's MAC"
    wait_until(lambda: on_card(a.node) == ("", [], []) or NotYet(str(on_card(a.node))), 60,
               "nothing left on the card", poll_s=1)
    assert on_card(b.node)[1], "n2 has no neighbour for n4"
    b.node.agent.stop()
    b.node.run("weftd", "--reset=force")
    assert on_card(b.node) == ("", [], []), "left after a reset"


def test_native_routing():
    with Cluster(4, ["--relay=off"]) as cluster:
        pods = a, b, plain, _ = cluster.attach_pods(1)
        cluster.wait_connected()
        switch_on(cluster, pods)
        carry(cluster, a, b)
        attack(cluster, a, b, plain)
        step("no stranger gets in")
        outlive(a, b)
        outlive_unheard(cluster, a, b)
        repair(a, b)
        step("repaired")
        fall_back(cluster, a, b)
        switch_off(a, b)
