# SPDX-License-Identifier: Apache-2.0
"""Encryption goes on and off without a lost packet, and while it is on no packet is readable,
whatever happens to device, key or agents. On Debian's kernel, with both families,
from and to native routes. The agents have CAP_NET_ADMIN alone, as in every test."""

import base64

import pytest

from wefttest import NotYet, step, traffic, wait_until
from wefttest.dual import FLAGS, DualCluster
from wefttest.routes import wait_device
from wefttest.vm import encrypted, fast
from wefttest.vm.encrypted import WAIT_S, Capture, lossless, restart, wait_sealed

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(2400),
              pytest.mark.kernel("wireguard", "flowtable")]

NODE_PORT, TCP_PORT = 30080, 7200
SERVICE = "10.96.0.9"

# As kube-proxy's: port 7300 for fast.Flows, and one for single connections. Without a clusterCIDR
# it does not masquerade the node's own connections to a Service.
NODE_PORTS = """table ip ports {{
    chain in_ {{
        type nat hook prerouting priority dstnat
        iifname "eth0" tcp dport {flows} meta mark set 0x4000 dnat to {pod}
        iifname "eth0" tcp dport {port} meta mark set 0x4000 dnat to {pod}:{target}
    }}
    chain own {{
        type nat hook output priority -100
        ip daddr {service} dnat to {pod}
    }}
    chain out {{
        type nat hook postrouting priority srcnat
        meta mark 0x4000 meta mark set 0 masquerade fully-random
    }}
}}
"""


def check_on(nodes, pods):
    with lossless(*pods, "when encryption went on") as stream:
        with Capture(nodes[0]) as capture:
            capture.must_see("readable packet before encryption")
        restart(nodes[0], "all")
        step("n1 asks for encryption")
        wait_sealed(nodes, pods)
        step("one node's rule has sealed the pair")
        restart(nodes[1], "all")
        wait_sealed(nodes, pods)
        with Capture(nodes[0]) as capture:
            stream.wait_more(100)
            capture.must_be_empty("after encryption went on")
    for node in nodes:
        assert int(node.run("wg", "show", "weft-wg", "latest-handshakes").split()[1]), (
            "no handshake")
        assert "weft-wg" in fast.listed(node), "weft-wg is not in the flowtable"
        assert node.agent.confinement()["CapEff"] == f"{1 << 12:016x}", "capabilities"
    step("on: no packet is lost, and none is readable afterwards")


def check_older_flows(node, flows):
    """Their source is the node's card, which the peer's WireGuard would drop for ever."""
    wait_until(lambda: SERVICE not in node.run("ss", "-tn"), WAIT_S, "TCP's reset", poll_s=1)
    flows.order("close tcp")
    flows.wait_more()
    flows.stop()
    step("of the node's older flows to a Service, TCP is reset and UDP goes on")


def check_ways(cluster, pods):
    n1, n2 = cluster.nodes
    traffic.assert_all_answer(traffic.matrix(cluster, pods))
    assert traffic.ping(n1, pods[1].address, 5, "-I", n1.address) is None, "from the node's card"
    assert traffic.ask(pods[0], pods[1].address, TCP_PORT, 20000)["client"] == pods[0].address, (
        "the source of a pod's connection")
    assert (traffic.ask(cluster.router, n1.address, NODE_PORT, 20000)["client"] ==
            n1.overlay_address()), "the source of a NodePort's connection"
    before = n1.drop_counters()["drop_weft_port_not_node"]
    pods[0].run("bash", "-c", f"echo >/dev/udp/{n2.address}/6786; echo >/dev/udp/{n1.address}/6786")
    assert n1.drop_counters()["drop_weft_port_not_node"] - before == 2, "drops at WireGuard's port"
    assert n1.run("conntrack", "-L", "-p", "udp", "--dport", 6786) == "", "tracked WireGuard"
    step("pods, nodes and a NodePort answer; WireGuard's port is closed to pods")


def check_gateway(cluster, far):
    """With the node's address, a stranger would pass a policy that admits the node."""
    n1, router = cluster.nodes[0], cluster.router
    router.ip(f"route add {far.address} via {n1.address}")
    assert traffic.ping(router, far.address, 2), "a stranger speaks in the node's name"
    n1.nft(f"""table ip gateway {{ chain out {{ type nat hook postrouting priority srcnat
                                               ip daddr {far.address} masquerade; }}; }}""")
    assert traffic.ping(router, far.address, 5) is None, "through a gateway that masquerades"
    n1.nft("delete table ip gateway")
    router.ip(f"route del {far.address}")
    step("a stranger's packets are forwarded only if the node's owner masquerades them")


def arrived(pod):
    counters = pod.json("nstat", "-asjz", "UdpNoPorts")["kernel"]
    return counters["UdpNoPorts"]


def check_injection(nodes, pods):
    n1, n2 = nodes
    mac, = (link["address"] for link in n1.json("ip", "-j", "link", "show", "weft-vx"))
    before = n1.drop_counters()["drop_vxlan_from_stranger"], arrived(pods[0])
    for source in (pods[1].address, "198.51.100.7"):
        n2.run(*traffic.python("spoof"), "vxlan", n1.address, 6785, 6785, mac, source,
               pods[0].address, 9, 5)
    assert (n1.drop_counters()["drop_vxlan_from_stranger"] - 10, arrived(pods[0])) == before, (
        "the counter less 10, and datagrams at the pod")
    step("plain VXLAN from a peer that encrypts is dropped and counted")


def check_deleted(nodes, pods):
    """The probe comes from the other node, which still has a session."""
    n1, _ = nodes
    before = encrypted.settings(n1)
    with traffic.Stream(pods[1], pods[0], rate=encrypted.RATE_HZ) as stream:
        n1.ip("link del weft-wg")
        n1.agent.wait_log("weft-wg deleted by another program -> recreated")
        stream.wait_more(200)
        result = stream.end()
    assert result["longest_gap_ms"] < 1000, f"the probe stood still: {result}"
    assert encrypted.settings(n1) == before, "the new device"
    step(f"a deleted device is back after {result['longest_gap_ms']} ms")


def check_kill(nodes, pods):
    before = [(encrypted.settings(node), node.state()) for node in nodes]
    with lossless(*pods, "when the agents were killed") as stream:
        nodes[1].agent.kill()
        restart(nodes[0], "all", kill=True)
        stream.wait_more(200)  # n1 has not heard of n2
        nodes[1].agent.start()
        nodes[1].agent.wait_ready()
        for node in nodes:
            wait_until(lambda n=node: encrypted.pairs(n) == {"encrypted": 1}
                       or NotYet(str(encrypted.pairs(n))), WAIT_S, "the pair's state", poll_s=1)
    assert [(encrypted.settings(node), node.state()) for node in nodes] == before, "the kernels"
    step("kill -9 of both agents loses no packet and changes nothing")


def check_rotation(nodes, pods):
    old = nodes[0].run("wg", "show", "weft-wg", "public-key").strip()
    gap_ms = encrypted.rotate_key(*pods)
    for node in nodes:
        assert old not in node.run("wg", "show", "all", "dump"), f"{node.name} has the old key"
    step(f"rotate-key pauses traffic for {gap_ms:.0f} ms, and the old key is gone")


def check_secrecy(node):
    key = node.run("wg", "show", "weft-wg", "private-key").strip()
    said = node.agent.log_text() + node.run("weftctl", "status", "-o", "json")
    for text in (key[4:36], base64.b64decode(key)[1:31].hex()):
        assert text not in said, "the log or the status has the secret key"


def check_off(nodes, pods, tables):
    with lossless(*pods, "when encryption went off"):
        for node in nodes:
            restart(node, "off")
        wait_until(lambda: not any(map(encrypted.devices, nodes)), WAIT_S, "the devices going",
                   poll_s=1)
        wait_device(*pods, "eth0", WAIT_S)
    wait_until(lambda: list(map(rules, nodes)) == tables, WAIT_S, "the old rules", poll_s=1)
    step("off: no packet is lost, and routes and rules are as before")


def rules(node):
    return sorted(item["rule"]["comment"] for item in node.weft_table() if "rule" in item)


def check_reset(nodes, pods):
    restart(nodes[0], "all")
    wait_sealed(nodes, pods)
    nodes[0].agent.stop()
    nodes[0].run("weftd", "--reset=force")
    assert nodes[0].weft_links() == [], "links after a reset"
    step("a reset removes the device")


def test_encrypt():
    encrypted.must_have_wg()
    flags = (*FLAGS, "--native-routing=auto", "--no-masquerade-to=0.0.0.0/0,::/0")
    with DualCluster(2, flags) as cluster:
        nodes = cluster.nodes
        pods = cluster.attach_pods(1)
        wait_device(*pods, "eth0", WAIT_S)
        step("the pods have a native route")
        tables = list(map(rules, nodes))
        nodes[0].nft(NODE_PORTS.format(pod=pods[1].address, flows=fast.PORT, port=NODE_PORT,
                                       target=TCP_PORT, service=SERVICE))
        nodes[0].ip(f"route add {SERVICE} dev eth0")
        traffic.start_server(pods[1], "tcp", "far", TCP_PORT)
        client, own, _ = map(fast.Flows, (cluster.router, nodes[0], pods[1]))
        for protocol in ("tcp", "udp"):
            own.order(f"open {protocol} {protocol} {SERVICE}")
        own.wait_more()
        check_on(nodes, pods)
        check_older_flows(nodes[0], own)
        check_injection(nodes, pods)
        check_gateway(cluster, pods[1])
        with Capture(nodes[0]) as capture:
            check_ways(cluster, pods)
            client.order(f"open port tcp {nodes[0].address}")
            client.wait_more(2)
            client.order("pause")
            check_deleted(nodes, pods)
            check_kill(nodes, pods)
            check_rotation(nodes, pods)
            capture.must_be_empty("while encryption was on")
        check_secrecy(nodes[0])
        check_off(nodes, pods, tables)
        client.order("resume")
        client.wait_more()
        step("a NodePort's connection has survived all moves")
        check_reset(nodes, pods)
