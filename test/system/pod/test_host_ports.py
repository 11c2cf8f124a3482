# SPDX-License-Identifier: Apache-2.0
"""Host ports lead to their pod from everywhere and at the right addresses only, follow the node's
addresses, are repaired, outlive the agent and its records, and leave nothing behind.

kube-ipvs0 is faked by a bridge. kernel/test_optional_modules.py sends SCTP.
"""

import json
import socket
import subprocess

import pytest

from wefttest import NotYet, access, dual, traffic, wait_until
from wefttest.capabilities import host_port, with_ports
from wefttest.firewalls import own_table
from wefttest.layout import OUTSIDE, UNDERLAY
from wefttest.policies import block, load_policies, policy, port, rule
from wefttest.traffic import WAIT_S, connect, is_reset, listen, udp_socket, wait_datagram

pytestmark = pytest.mark.cores(0.15)

VIRTUAL, SERVICE = f"{UNDERLAY}.99", "10.96.0.1"
LOCALNET = "net/ipv4/conf/{}/route_localnet"


@pytest.fixture(scope="module")
def cluster():
    with dual.DualCluster(2, default_via="eth0") as made:
        dual.node_address(made.nodes[0])
        yield made


@pytest.fixture(scope="module")
def near(node):
    return node.pod("near").attach()


@pytest.fixture(scope="module")
def plain_table(node, near, far):
    """The shape of the table before the first host port."""
    return shape(node)


@pytest.fixture(scope="module", autouse=True)
def web(node, far, plain_table):
    node.ip(f"link add kube-ipvs0 type bridge\naddr add {SERVICE}/32 dev kube-ipvs0")
    pod = node.pod("web").attach(with_ports(
        host_port(8080), host_port(8080, 81, host_ip=VIRTUAL), host_port(5353, 53, "UDP"),
        host_port(3868, 38, "sctp"), host_port(8081, host_ip="127.0.0.5"),
        host_port(8084, host_ip="0.0.0.0"), host_port(8086, host_ip="::")))
    dual.reach(far, pod.address)
    return pod


@pytest.fixture
def server(web):
    with listen(web, False, "tcp", 80) as sock:
        yield sock


@pytest.fixture
def server6(web):
    with listen(web, True, "tcp", 80) as sock:
        yield sock


def shape(node):
    """The table without elements, handles and counts."""
    return sorted(json.dumps([kind, item.get("name"), item.get("chain"), item.get("comment")])
                  for entry in node.weft_table() for kind, item in entry.items())


def handles(node):
    """They change when the maps or the whole table are made anew."""
    return [item["handle"] for entry in node.weft_table() for kind, item in entry.items()
            if kind in ("table", "map")]


def listed_ports(pod):
    return next(listed["host_ports"] for listed in pod.node.agent.status("pods")["pods"]
                if listed["container_id"] == pod.container_id)


def wait_connects(place, address, number, server):
    wait_until(lambda: connect(place, address, number, server), WAIT_S, f"port {number}")


def wait_reset(place, address, number):
    wait_until(lambda: is_reset(place, address, number), WAIT_S, f"port {number} to close")


def test_reached_from_everywhere(cluster, node, web, near, far, server):
    overlay = node.overlay_address()
    assert connect(cluster.outside, node.address, 8080, server) == OUTSIDE
    assert connect(near, node.address, 8080, server) == near.address
    assert connect(far, node.address, 8080, server)
    with access.opened(node, node, far):
        assert connect(far, overlay, 8080, server) == far.address
    assert connect(node, node.address, 8080, server) == node.address
    assert connect(node, "127.0.0.1", 8080, server) == overlay
    assert connect(web, node.address, 8080, server) == overlay


def test_reached_by_ipv6(cluster, node, web, near, server6):
    address = dual.card_of(node)
    assert connect(cluster.outside, address, 8080, server6) == dual.OUTSIDE
    assert connect(near, address, 8080, server6) == near.address6
    assert connect(node, address, 8080, server6)
    assert connect(web, address, 8080, server6) == dual.node_address(node)


def test_open_only_where_asked(node, near, server, server6):
    assert connect(node, "127.0.0.5", 8081, server)
    assert connect(node, node.address, 8084, server)
    assert connect(node, dual.card_of(node), 8086, server6)
    for address, number in ((SERVICE, 8080), ("127.0.0.53", 8080), ("::1", 8080),
                            ("127.0.0.1", 8081), (node.address, 8081), (dual.card_of(node), 8084),
                            (node.address, 8086), (node.address, 5353)):
        assert is_reset(node, address, number)
    assert node.sysctl(LOCALNET.format(near.host_end)) == "0"


def test_loopback_stays_closed(node, web):
    """CVE-2020-8558: the pod sends to 127.0.0.1 through its gateway."""
    def dropped():
        return sum(n for name, n in node.drop_counters().items() if "loopback" in name)
    before, mac = dropped(), node.json("ip", "-j", "link", "show", web.host_end)[0]["address"]
    with traffic.inside(web), socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM) as raw:
        raw.sendto(traffic.udp_packet(web.address, "127.0.0.1", (9, 9)),
                   ("eth0", 0x800, 0, 0, bytes.fromhex(mac.replace(":", ""))))
    wait_until(lambda: dropped() > before, WAIT_S, "the packet to be dropped")


def test_udp_is_answered_from_the_host_port(cluster, node, web):
    with listen(web, False, "udp", 53) as server, udp_socket(cluster.outside, OUTSIDE) as client:
        server.sendto(b"y", wait_datagram(client, (node.address, 5353), server))
        assert traffic.receive(client, "the answer")[1] == (node.address, 5353)


def test_ports_follow_the_addresses_of_the_node(cluster, node, web, server):
    node.agent.wait_log(f"hostIP {VIRTUAL}")  # a warning that the node lacks it
    node.ip(f"addr add {VIRTUAL}/32 dev eth0")
    wait_connects(cluster.outside, VIRTUAL, 8084, server)
    with listen(web, False, "tcp", 81) as named:
        assert connect(cluster.outside, VIRTUAL, 8080, named)
    node.ip(f"addr del {VIRTUAL}/32 dev eth0")
    wait_until(lambda: VIRTUAL not in json.dumps(node.weft_table()), WAIT_S, "its removal")


@pytest.mark.parametrize("ports, code", [
    pytest.param([host_port(9000), host_port(8080, host_ip="127.0.0.1")], 11, id="in-use"),
    pytest.param([host_port(6786)], 7, id="metrics"),
    pytest.param([host_port(6787, protocol="udp")], 7, id="probes")])
def test_taken_port_is_refused(pod, screen, ports, code):
    screen(pod.cni_refusal("ADD", code, with_ports(*ports)))


def test_failed_add_keeps_no_port(node, pod):
    pod.sysctl("net/ipv6/conf/default/disable_ipv6", 1)
    assert "disable_ipv6" in pod.cni_refusal("ADD", 100, with_ports(host_port(9000, host_ip="::")))
    wait_reset(node, dual.card_of(node), 9000)


def test_changed_element_is_repaired_alone(cluster, node, near, server):
    key, before = f"{node.address} . tcp . 8080", handles(node)
    repaired = node.agent.count("kernel", "repairs", "table")
    node.nft(f"""delete element inet weft host_ports {{ {key} }}
                 add element inet weft host_ports {{ {key} : {near.address} . 1 }}""")
    wait_until(lambda: node.agent.count("kernel", "repairs", "table") > repaired, WAIT_S, "repair")
    wait_connects(cluster.outside, node.address, 8080, server)
    assert handles(node) == before


def test_flushed_table_and_sysctl_are_repaired(node, web, server):
    repaired = node.agent.count("kernel", "repairs", "sysctl")
    node.nft("flush ruleset\n" + node.run("nft", "list", "ruleset"))
    node.sysctl(LOCALNET.format(web.host_end), 0)
    node.nft("flush ruleset")
    node.ip("link set eth0 alias audit")
    wait_until(lambda: node.agent.count("kernel", "repairs", "sysctl") > repaired, 90, "repair")
    wait_connects(node, "127.0.0.1", 8080, server)


def test_reached_behind_a_firewall(cluster, node, server):
    node.nft(own_table())
    wait_connects(cluster.outside, node.address, 8080, server)
    node.nft("delete table inet mine")


def test_udp_flow_moves_to_the_next_pod(cluster, node, near):
    """One client keeps sending: before any pod, to a pod that dies without DEL, and to the next.
    Two other flows have the same port, and must go on."""
    outside, target = cluster.outside, (node.address, 514)
    with (udp_socket(outside, OUTSIDE) as client,
          udp_socket(outside, OUTSIDE) as customer, listen(near, False, "udp", 515) as backend,
          udp_socket(near, OUTSIDE) as sender, listen(outside, False, "udp", 514) as bystander):
        # As kube-proxy would. Without its rule, only conntrack keeps this flow.
        node.nft(f"""table ip proxy {{ chain services {{
            type nat hook prerouting priority dstnat
            udp dport 514 dnat to {near.address}:515; }}; }}""")
        wait_datagram(customer, target, backend)
        node.nft("flush chain ip proxy services")
        with listen(node, False, "udp", 514) as daemon:
            wait_datagram(client, target, daemon)
        masqueraded = wait_datagram(sender, (OUTSIDE, 514), bystander)
        for name in ("first", "second"):
            pod = node.pod(name).attach(with_ports(host_port(514, 514, "udp"), host_port(514)))
            with listen(pod, False, "udp", 514) as server:
                wait_datagram(client, target, server)
            node.ip(f"link del {pod.host_end}")
            wait_reset(node, node.address, 514)
        wait_datagram(customer, target, backend)
        node.nft("delete table ip proxy")
        bystander.sendto(b"y", masqueraded)
        traffic.receive(sender, "the answer of another host's port 514")


def test_ports_are_shown(node, screen):
    screen(next(line.strip() for line in node.weftctl("pods").splitlines() if "8080" in line))


@pytest.mark.parametrize("records", ["kept", "lost"])
def test_ports_outlive_the_agent(cluster, node, web, pod, server, server6, records):
    before, ports = handles(node), listed_ports(web)
    node.agent.kill()
    if records == "lost":
        node.run("rm", "/run/weft/pods.log")
    node.agent.restart()
    node.agent.wait_first_pass()
    assert handles(node) == before
    assert records == "lost" or listed_ports(web) == ports
    assert connect(cluster.outside, node.address, 8080, server)
    assert connect(cluster.outside, dual.card_of(node), 8080, server6)
    assert "8080/tcp" in pod.cni_refusal("ADD", 11, with_ports(host_port(8080)))


def test_check_looks_at_the_maps(node, web):
    """A table that another program owns cannot be repaired."""
    def refusal():
        code, error = web.cni("CHECK", {**with_ports(), "prevResult": web.result})
        return error["msg"] if code else NotYet("CHECK succeeds")
    assert not refusal()
    with node.popen("nft", "-i", stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as nft:
        nft.stdin.write(b"delete table inet weft; add table inet weft { flags owner; }\n")
        nft.stdin.flush()
        assert "3868/sctp" in wait_until(refusal, WAIT_S, "CHECK to fail")
    wait_until(lambda: not refusal(), WAIT_S, "CHECK to succeed")


def test_policy_sees_the_real_client(cluster, node, near, pod):
    load_policies([node], [policy("outside", {}, [rule([block(f"{OUTSIDE}/32")], [port(80)])])])
    pod.attach(with_ports(host_port(8090)))
    with (listen(pod, False, "tcp", 80) as server,
          traffic.new_socket(near, False, socket.SOCK_STREAM) as refused):
        refused.connect_ex((node.address, 8090))  # if it passed, it would be accepted first
        assert connect(cluster.outside, node.address, 8090, server) == OUTSIDE
        assert connect(pod, node.address, 8090, server) == node.overlay_address()
        assert connect(node, "127.0.0.1", 8090, server) == node.overlay_address()
    load_policies([node], [])


def test_as_many_ports_as_allowed(cluster, node, pod):
    pod.attach(with_ports(*(host_port(20000 + i) for i in range(1024))))
    with listen(pod, True, "tcp", 80) as server:
        assert connect(cluster.outside, dual.card_of(node), 21023, server)
    assert len(listed_ports(pod)) == 1024


def test_nothing_stays_after_the_last_port(node, web, plain_table):
    assert "host_ports" not in "".join(plain_table)
    web.detach()
    wait_until(lambda: shape(node) == plain_table or NotYet(set(shape(node)) ^ set(plain_table)),
               WAIT_S, "the table as it was")
