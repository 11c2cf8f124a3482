# SPDX-License-Identifier: Apache-2.0
"""A packet's source is tied to its sender. A user of n3 cannot send to a tunnel. Root of n3 can,
but only from its own blocks or from outside the range. A pod cannot lower a node's path MTU.
All this holds for both families, inside and outside the tunnel."""

import contextlib
import itertools
import os
import select
import socket
import struct

import pytest

from wefttest import Deadline, dual, step, traffic, wait_until
from wefttest.programs.spoof import checksum, frame
from wefttest.shared.ruleset_sources import PORT, SERVICE, TUNNEL, packet, udp_socket

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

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
        self.beside = self.n1.pod("beside").attach()
        cluster.wait_connected()
        for place, six in itertools.product((self.web, self.own, self.n3), (False, True)):
            traffic.wait_open(traffic.Dial(place, self.db, address=address(self.db, six)))
        self.macs = {node: node.json("ip", "-j", "link", "show", "weft-vx")[0]["address"]
                     for node in cluster.nodes}

    def wrap(self, name, source, via=None, tagged=False):
        six = ":" in source
        kind = 0x86dd if six else 0x0800
        inner = packet(source, address(self.db, six), (PORT, PORT), name)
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
                assert Deadline(10).wait_readable(server.fileno()), "the honest datagram is lost"
                texts.add(server.recv(99).decode().strip())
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


def check_user(s):
    six = ":" in s.n1.address
    s.second = s.n1.address + "1"
    s.n1.ip(f"addr add {s.second} dev eth0 {'nodad' * six}")
    with udp_socket(s.n3, s.second) as sock:
        sock.sendto(b"find the neighbour", (s.second, PORT))
    target = f"ip6 to [{s.n1.address}]" if six else f"ip to {s.n1.address}"
    for node, hook, port in ((s.n3, "output", SERVICE), (s.n2, "prerouting", SERVICE + 1)):
        node.nft(f"table inet proxy {{ chain c {{ type nat hook {hook} priority -100\n"
                 f"udp dport {port} dnat {target}:{TUNNEL}; }}; }}")
    for six in (False, True):
        assert s.heard(six, s.send_as_user) == set(), "a user's packets"
    wait_until(lambda: s.n3.agent.count("kernel", "not_node_packets") == 12, 30, "their count")
    s.n1.ip(f"addr del {s.second}/{128 if ':' in s.second else 32} dev eth0")


def check_root(s):
    before = s.n1.drop_counters().get("drop_vxlan_not_owner")
    for six in (False, True):
        assert (s.heard(six, s.send_as_root) ==
                {"foreign", "own", "own in fragments", "own with options"}), "root's packets"
    wait_until(lambda: s.n1.agent.count("kernel", "not_owner_packets") == before + 10, 30,
               "their count")
    assert "from nodes, with a source" in s.n1.run("weftctl", "status", "-v", check=False).stdout, (
        "status does not show them")


def send_too_big(pod, to, quoted):
    six = ":" in to
    body = struct.pack("!I", 1300) + quoted
    head = b"\2\0\0\0" if six else b"\3\4" + struct.pack("!H", checksum(b"\3\4" + body))
    with traffic.new_socket(pod, six, socket.SOCK_RAW, 58 if six else 1) as sock:
        sock.sendto(head + body, (to, 0))


def is_lowered(place, to):
    return "mtu 1300" in place.run("ip", "route", "get", to)


def lower_own_flow(pod, place, to):
    """The pod calls the answer to its own datagram too big."""
    with traffic.listen(place, ":" in to, "udp", PORT) as server, udp_socket(pod, to) as sock:
        sock.connect((to, PORT))
        sock.send(b"?")
        assert Deadline(10).wait_readable(server.fileno()), f"{to} is closed"
        client = server.recvfrom(9)[1][0]
        own, port = sock.getsockname()[:2]
        send_too_big(pod, to, packet(to, own, (PORT, port)))
        return is_lowered(place, client)


def lower_through_service(s, six):
    """n1 asks a NodePort of n2, and the pod on n3 calls the question too big."""
    own = address(s.own, six)
    s.n2.nft(f"""table inet proxy {{
        chain c {{ udp dport {PORT} dnat {'ip6' if six else 'ip'} to {own}; }}
        chain d {{ type nat hook postrouting priority 100; udp dport {PORT} masquerade; }}; }}""")
    with traffic.listen(s.own, six, "udp", PORT) as server, udp_socket(s.n1, own) as sock:
        sock.sendto(b"?", (s.n2.address, PORT))
        assert Deadline(10).wait_readable(server.fileno()), "the Service is closed"
        client, port = server.recvfrom(9)[1][:2]
        send_too_big(s.own, client, packet(client, own, (port, PORT)))
        return is_lowered(s.n1, s.n2.address)


def check_mtu(s):
    six, lowered = ":" in s.n1.address, []
    for node, to in ((s.n3, s.n3.address),
                     (s.n2, dual.node_address(s.n2) if six else s.n2.overlay_address())):
        with traffic.listen(node, six, "udp", PORT):
            send_too_big(s.own, to, packet(node.address, s.n1.address, (PORT, TUNNEL)))
            lowered.append(is_lowered(node, s.n1.address))
    lowered.append(lower_own_flow(s.own, s.n2, s.n2.address))
    lowered.append(lower_through_service(s, six))
    assert lowered == [False] * 4, (
        "lowered: on its node, on another, through masquerading, through a Service")
    assert lower_own_flow(s.own, s.db, address(s.db, six)), "an honest error is dropped"


def test_sources():
    for ipv6_lan in (False, True):
        with dual.DualCluster(3, ipv6_lan=ipv6_lan) as cluster:
            scene = Scene(cluster)
            for part in (check_user, check_root, check_mtu):
                part(scene)
            scene.n1.run("sh", "-c", "nft list ruleset | nft -c -f -")
            step(f"no attack succeeds on an IPv{6 if ipv6_lan else 4} underlay")
