# SPDX-License-Identifier: Apache-2.0
"""A packet's source is tied to its sender. A user of n3 cannot send to a tunnel. Root of n3 can,
but only from its own blocks or from outside the range. A pod cannot lower a node's path MTU.
All this holds for both families, inside and outside the tunnel."""

import contextlib
import itertools
import os
import re
import select
import socket
import struct

import pytest

from wefttest import dual, traffic, wait_until
from wefttest.programs.spoof import checksum, frame
from wefttest.traffic import receive, udp_packet, udp_socket

pytestmark = pytest.mark.cores(0.25)

TUNNEL, PORT, SERVICE = 6785, 7100, 30001
IPV6_FREEBIND, NOBODY = 78, 65534
FOREIGN = ("203.0.113.5", "2001:db8:5::5")


def address(pod, six):
    return pod.address6 if six else pod.address


@contextlib.contextmanager
def as_nobody():
    os.seteuid(NOBODY)
    try:
        with contextlib.suppress(PermissionError):
            yield
    finally:
        os.seteuid(0)


class Scene:
    """n3 is hostile, and writes to `db` on n1."""

    def __init__(self, cluster):
        self.n1, self.n2, self.n3 = cluster.nodes
        self.db, self.web, self.own = cluster.attach_pods(1)
        self.six = ":" in self.n1.address  # the underlay
        self.second = self.n1.address + "1"
        self.beside = self.n1.pod("beside").attach()
        cluster.wait_connected()
        for place, six in itertools.product((self.web, self.own, self.n3), (False, True)):
            traffic.wait_open(traffic.Dial(place, self.db, address=address(self.db, six)))
        self.macs = {node: node.json("ip", "-j", "link", "show", "weft-vx")[0]["address"]
                     for node in cluster.nodes}

    def wrap(self, name, source, via=None, tagged=False):
        six = ":" in source
        kind = 0x86dd if six else 0x0800
        inner = udp_packet(source, address(self.db, six), (PORT, PORT), name)
        if tagged:
            kind, inner = 0x8100, struct.pack("!HH", 0, kind) + inner
        return struct.pack("!II", 8 << 24, TUNNEL << 8) + frame(
            self.macs[via or self.n1], self.macs[self.n3], kind, inner)

    def heard(self, six, send):
        """The texts that arrive before an honest datagram, which follows them."""
        to, texts = address(self.db, six), set()
        with traffic.listen(self.db, six, "udp", PORT) as server, udp_socket(self.own, to) as last:
            send(six)
            last.sendto(b"last", (to, PORT))
            while "last" not in texts or select.select([server], [], [], 0)[0]:
                texts.add(receive(server, "the honest datagram")[0].decode().strip())
        return texts - {"last"}

    def send_as_user(self, six):
        """These sources would pass the receiver's check."""
        for name, to in (("node", (self.n1.address, TUNNEL)), ("second", (self.second, TUNNEL)),
                         ("own Service", (self.n2.address, SERVICE)),
                         ("n2's Service", (self.n2.address, SERVICE + 1))):
            for priority in (0, 6, 16):
                with udp_socket(self.n3, to[0]) as sock, as_nobody():
                    sock.setsockopt(socket.SOL_SOCKET, socket.SO_PRIORITY, priority)
                    sock.sendto(self.wrap(name, address(self.own, six)), to)
        if six:
            with udp_socket(self.n3, "::") as sock, as_nobody():
                sock.setsockopt(socket.IPPROTO_IPV6, IPV6_FREEBIND, 1)
                sock.bind((self.own.address6, 0))
                sock.sendto(b"freebind", (self.db.address6, PORT))

    def send_as_root(self, six):
        to = (self.n1.address, TUNNEL)
        web, own = address(self.web, six), address(self.own, six)
        with udp_socket(self.n3, to[0]) as sock:
            traffic.as_tunnel(sock)
            sock.sendto(self.wrap("foreign", FOREIGN[six]), to)
            sock.sendto(self.wrap("n1's own", address(self.beside, six)), to)
            sock.sendto(self.wrap("VLAN", web, tagged=True), to)
            sock.sendto(self.wrap("through n2", web, self.n2), (self.n2.address, TUNNEL))
            for name, source in (("own", own), ("web", web)):
                sock.sendto(self.wrap(name, source), to)
                sock.sendto(self.wrap(f"{name} in fragments", source) + bytes(2000), to)
            if ":" in to[0]:
                sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_DSTOPTS, b"\0\0\1\4\0\0\0\0")
            else:
                sock.setsockopt(socket.IPPROTO_IP, socket.IP_OPTIONS, b"\1" * 4)
            for name, source in (("own", own), ("web", web)):
                sock.sendto(self.wrap(f"{name} with options", source), to)


@pytest.fixture(scope="module", params=[False, True], ids=["underlay4", "underlay6"])
def scene(request):
    with dual.DualCluster(3, ipv6_lan=request.param) as cluster:
        yield Scene(cluster)


def test_user_cannot_send_to_a_tunnel(scene):
    """Not at a second address either, nor through a Service."""
    n1, n2, n3, second = scene.n1, scene.n2, scene.n3, scene.second
    n1.ip(f"addr add {second} dev eth0 {'nodad' if scene.six else ''}")
    traffic.send_datagrams(n3, second, [PORT])  # now n3 knows this neighbour
    target = f"ip6 to [{n1.address}]" if scene.six else f"ip to {n1.address}"
    for node, hook, port in ((n3, "output", SERVICE), (n2, "prerouting", SERVICE + 1)):
        node.nft(f"table inet proxy {{ chain c {{ type nat hook {hook} priority -100\n"
                 f"udp dport {port} dnat {target}:{TUNNEL}; }}; }}")
    for six in (False, True):
        assert scene.heard(six, scene.send_as_user) == set()
    wait_until(lambda: n3.agent.count("kernel", "not_node_packets") == 12, 30, "their count")
    n1.ip(f"addr del {second}/{128 if scene.six else 32} dev eth0")


def test_root_cannot_use_the_addresses_of_other_nodes(scene):
    n1 = scene.n1
    total = n1.drop_counters()["drop_vxlan_not_owner"] + 10
    for six in (False, True):
        assert scene.heard(six, scene.send_as_root) == {"foreign", "own", "own in fragments",
                                                        "own with options"}
    wait_until(lambda: n1.agent.count("kernel", "not_owner_packets") == total, 30, "their count")
    assert re.search(rf"dropped +{total}\b", n1.weftctl("status", "-v", check=False).stdout)


def send_too_big(pod, to, quoted):
    six = ":" in to
    body = struct.pack("!I", 1300) + quoted
    head = b"\2\0\0\0" if six else b"\3\4" + struct.pack("!H", checksum(b"\3\4" + body))
    with traffic.new_socket(pod, six, socket.SOCK_RAW, 58 if six else 1) as sock:
        sock.sendto(head + body, (to, 0))


def is_lowered(place, to):
    return "mtu 1300" in place.run("ip", "route", "get", to)


def lowers_own_flow(pod, place, to):
    """The pod calls the answer to its own datagram too big."""
    with traffic.listen(place, ":" in to, "udp", PORT) as server, udp_socket(pod, to) as sock:
        sock.connect((to, PORT))
        sock.send(b"?")
        client = receive(server, "the datagram")[1][0]
        own, port = sock.getsockname()[:2]
        send_too_big(pod, to, udp_packet(to, own, (PORT, port)))
        return is_lowered(place, client)


def test_pod_cannot_lower_the_mtu_of_a_tunnel(scene):
    """Neither on its own node, nor on another."""
    n2, n3 = scene.n2, scene.n3
    n2_in_range = dual.node_address(n2) if scene.six else n2.overlay_address()
    for node, to in ((n3, n3.address), (n2, n2_in_range)):
        with traffic.listen(node, scene.six, "udp", PORT):
            send_too_big(scene.own, to, udp_packet(node.address, scene.n1.address, (PORT, TUNNEL)))
            assert not is_lowered(node, scene.n1.address)


def test_pod_cannot_lower_an_mtu_through_masquerading(scene):
    assert not lowers_own_flow(scene.own, scene.n2, scene.n2.address)


def test_pod_cannot_lower_an_mtu_through_a_service(scene):
    """n1 asks a NodePort of n2, and the pod on n3 calls the question too big."""
    own = address(scene.own, scene.six)
    scene.n2.nft(f"""table inet node_port {{
        chain in {{ type nat hook prerouting priority -100
            udp dport {PORT} dnat {'ip6' if scene.six else 'ip'} to {own}; }}
        chain out {{ type nat hook postrouting priority 100; udp dport {PORT} masquerade; }}
    }}""")
    with (traffic.listen(scene.own, scene.six, "udp", PORT) as server,
          udp_socket(scene.n1, own) as sock):
        sock.sendto(b"?", (scene.n2.address, PORT))
        client, port = receive(server, "the question")[1][:2]
        send_too_big(scene.own, client, udp_packet(client, own, (port, PORT)))
        assert not is_lowered(scene.n1, scene.n2.address)
    scene.n2.nft("delete table inet node_port")


def test_pod_can_lower_the_mtu_of_its_own_flow(scene):
    assert lowers_own_flow(scene.own, scene.db, address(scene.db, scene.six))


def test_nft_loads_its_own_listing(scene):
    scene.n1.run("sh", "-c", "nft list ruleset | nft -c -f -")
