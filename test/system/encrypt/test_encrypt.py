# SPDX-License-Identifier: Apache-2.0
"""Encryption goes on and off without a lost packet, and while it is on no packet is readable,
whatever happens to device, key or agents. On Debian's kernel, with both families,
from and to native routes. The agents have CAP_NET_ADMIN alone, as in every test."""

import base64

import pytest

from wefttest import traffic, wait_until
from wefttest.dual import FLAGS, DualCluster
from wefttest.layout import UNDERLAY, UNDERLAY6
from wefttest.routes import wait_device
from wefttest.vm import echoes, encrypted
from wefttest.vm.encrypted import WAIT_S, lossless, nothing_readable, restart_with, wait_sealed

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(900),
              pytest.mark.kernel("wireguard")]

NODE_PORT, TCP_PORT = 30080, 7200
SERVICE = "10.96.0.9"

# As kube-proxy's: port 7300 for Echoes, and one for single connections. Without a clusterCIDR it
# does not masquerade the node's own connections to a Service.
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


@pytest.fixture(scope="module")
def cluster():
    encrypted.skip_without_wg()
    with DualCluster(2, (*FLAGS, "--native-routing=auto", f"--allow-from={UNDERLAY}.1/32",
                         f"--no-masquerade-to={UNDERLAY}.0/24,{UNDERLAY6}:/64")) as made:
        yield made


@pytest.fixture(scope="module")
def pods(cluster):
    """One on each node. n1 has a NodePort and a Service for the second."""
    n1, _ = cluster.nodes
    near, far = cluster.attach_pods(1)
    wait_device(near, far, "eth0", WAIT_S)
    n1.nft(NODE_PORTS.format(pod=far.address, flows=echoes.PORT, port=NODE_PORT, target=TCP_PORT,
                             service=SERVICE))
    n1.ip(f"route add {SERVICE} dev eth0")
    traffic.start_server(far, "tcp", "far", TCP_PORT)
    server = echoes.Echoes(far)
    yield near, far
    server.stop()


def rules(cluster):
    return [sorted(item["rule"]["comment"] for item in node.weft_table() if "rule" in item)
            for node in cluster.nodes]


@pytest.fixture(scope="module")
def plain_rules(cluster, pods):
    return rules(cluster)


@pytest.fixture(scope="module")
def older_flows(cluster, pods):
    """From n1 itself to the Service. They keep the card's address, as on a Kubernetes Node."""
    n1 = cluster.nodes[0]
    n1.nft(f"""table ip as_on_a_node {{ chain out {{ type nat hook postrouting priority 80
               ct original ip daddr {SERVICE} snat to {n1.address}; }}; }}""")
    flows = echoes.Echoes(n1)
    flows.open("service", SERVICE)
    flows.wait_more()
    n1.nft("delete table ip as_on_a_node")
    return flows


@pytest.fixture(scope="module")
def visitor(cluster):
    """A client of the NodePort."""
    return echoes.Echoes(cluster.router)


@pytest.mark.usefixtures("plain_rules", "older_flows")
def test_switching_on_loses_no_packet(cluster, pods):
    n1, n2 = cluster.nodes
    with lossless(*pods) as stream:
        with encrypted.Tcpdump(n1) as tcpdump:
            tcpdump.assert_sees("readable packet before encryption")
        for node in (n1, n2):  # one node's rule is enough
            restart_with(node, "all")
            wait_sealed(pods)
        with nothing_readable(n1):
            stream.wait_more(100)
    for node in (n1, n2):
        assert int(node.run("wg", "show", "weft-wg", "latest-handshakes").split()[1])
        assert node.agent.confinement()["CapEff"] == f"{1 << 12:016x}"


def test_older_tcp_flow_of_the_node_is_reset_and_udp_goes_on(cluster, older_flows):
    """Their source is the node's card, which the peer's WireGuard would drop for ever."""
    wait_until(lambda: SERVICE not in cluster.nodes[0].run("ss", "-tn"), WAIT_S, "TCP's reset",
               poll_s=1)
    older_flows.order("close tcp-service")
    older_flows.wait_more()
    older_flows.stop()


def test_plain_vxlan_from_an_encrypting_peer_is_dropped(cluster, pods):
    def counts():
        return (n1.drop_counters()["drop_vxlan_from_stranger"],
                near.json("nstat", "-asjz", "UdpNoPorts")["kernel"]["UdpNoPorts"])
    (n1, n2), (near, far) = cluster.nodes, pods
    mac = n1.json("ip", "-j", "link", "show", "weft-vx")[0]["address"]
    dropped, arrived = counts()
    for source in (far.address, "198.51.100.7"):
        n2.run(*traffic.python("spoof"), "vxlan", n1.address, 6785, 6785, mac, source,
               near.address, 9, 5)
    assert counts() == (dropped + 10, arrived)


def test_stranger_is_forwarded_only_if_the_owner_masquerades(cluster, pods):
    """With the node's address, a stranger would pass a policy that admits the node."""
    n1, router, far = cluster.nodes[0], cluster.router, pods[1]
    router.ip(f"route add {far.address} via {n1.address}")
    assert traffic.ping(router, far.address, 2), "a stranger speaks in the node's name"
    n1.nft(f"""table ip gateway {{ chain out {{ type nat hook postrouting priority srcnat
                                               ip daddr {far.address} masquerade; }}; }}""")
    assert traffic.ping(router, far.address, 5) is None
    n1.nft("delete table ip gateway")
    router.ip(f"route del {far.address}")


def test_pods_nodes_and_a_node_port_answer(cluster, pods, visitor):
    n1, (near, far) = cluster.nodes[0], pods
    with nothing_readable(n1):
        traffic.assert_all_answer(traffic.matrix(cluster, pods))
        assert traffic.ping(n1, far.address, 5, "-I", n1.address) is None
        assert traffic.ask(near, far.address, TCP_PORT, 20000)["client"] == near.address
        assert (traffic.ask(cluster.router, n1.address, NODE_PORT, 20000)["client"] ==
                n1.overlay_address())
        visitor.open("port", n1.address, ["tcp"])
        visitor.wait_more(2)
        visitor.order("pause")


def test_port_of_wireguard_is_closed_to_pods_and_untracked(cluster, pods):
    n1, n2 = cluster.nodes
    before = n1.drop_counters()["drop_weft_port_not_node"]
    with nothing_readable(n1):
        for node in (n2, n1):
            pods[0].run("bash", "-c", f"echo >/dev/udp/{node.address}/6786")
    assert n1.drop_counters()["drop_weft_port_not_node"] == before + 2
    assert n1.run("conntrack", "-L", "-p", "udp", "--dport", 6786) == ""


def test_deleted_device_is_back_without_waiting_for_a_handshake(pods):
    """The stream comes from the other node, which still has a session."""
    near, far = pods
    n1, before = near.node, encrypted.settings(near.node)
    repaired = n1.agent.count("kernel", "repaired")
    with nothing_readable(n1), traffic.Stream(far, near, rate=encrypted.RATE_HZ) as stream:
        n1.ip("link del weft-wg")
        n1.agent.wait_status(lambda status: status["kernel"]["repaired"] > repaired, "a repair")
        stream.wait_more(200)
        assert stream.end()["longest_gap_ms"] < 3000  # WireGuard would retry after 5 s
    assert encrypted.settings(n1) == before


def test_kill_of_both_agents_loses_no_packet_and_changes_nothing(cluster, pods):
    n1, n2 = nodes = cluster.nodes
    before = [(encrypted.settings(node), node.state()) for node in nodes]
    with nothing_readable(n1), lossless(*pods) as stream:
        n2.agent.kill()
        n1.agent.restart(kill=True)
        stream.wait_more(200)  # n1 has not heard of n2
        n2.agent.restart()
        for node in nodes:
            encrypted.wait_pairs(node, encrypted=1)
    assert [(encrypted.settings(node), node.state()) for node in nodes] == before


def test_rotation_removes_the_old_key(cluster, pods):
    with nothing_readable(cluster.nodes[0]):
        old = encrypted.rotate_key(*pods)
    assert [node.name for node in cluster.nodes if encrypted.knows_key(node, old)] == []


def test_log_and_status_lack_the_private_key(cluster):
    node = cluster.nodes[0]
    key = node.run("wg", "show", "weft-wg", "private-key").strip()
    said = node.agent.log_text() + node.weftctl("status", "-o", "json")
    assert key[4:36] not in said
    assert base64.b64decode(key)[1:31].hex() not in said


def test_switching_off_loses_no_packet_and_restores_the_rules(cluster, pods, plain_rules):
    with lossless(*pods):
        for node in cluster.nodes:
            restart_with(node, "auto")
        wait_until(lambda: not any(map(encrypted.devices, cluster.nodes)), WAIT_S,
                   "the devices going", poll_s=1)
        wait_device(*pods, "eth0", WAIT_S)
    wait_until(lambda: rules(cluster) == plain_rules, WAIT_S, "the old rules", poll_s=1)


def test_connection_to_the_node_port_has_survived(visitor):
    assert list(visitor.counts()) == ["tcp-port"]
    visitor.order("resume")
    visitor.wait_more()


def test_reset_removes_the_device(cluster, pods):
    n1, _ = cluster.nodes
    restart_with(n1, "all")
    wait_sealed(pods)
    n1.agent.stop()
    n1.run("weftd", "--reset=force")
    assert n1.weft_links() == []
