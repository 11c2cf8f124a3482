# SPDX-License-Identifier: Apache-2.0
"""What the tests of weft-fast share: counters, and checks of single packets."""

import contextlib
import ctypes
import fcntl
import os
import re
import select
import socket
import struct
import threading

from wefttest import NotYet, Skip, build_directory, step, wait_until
from wefttest.loader import PROGRAM, programs
from wefttest.pod import CONFIG
from wefttest.traffic import GRACE_S, SO_RCVBUFFORCE, as_tunnel, inside, new_socket

WAIT_S = 30
IP_MTU_DISCOVER, IP_PMTUDISC_DO, IP_RECVTTL = 10, 2, 12
SIOCETHTOOL, ETHTOOL_STXCSUM, ETHTOOL_SGRO = 0x8946, 0x17, 0x2c
ECT0, CE = 2, 3
ETH_P_ALL = 3
FLAGS = ("--families", "v4,v6")
SERVICE, SERVICE6 = "10.96.0.7", "2001:db8:100::7"
# What weft-fast changes: the kernel's default, and its own value.
SYSCTLS = {"net/netfilter/nf_conntrack_tcp_be_liberal": (0, 1),
           "net/netfilter/nf_conntrack_tcp_timeout_max_retrans": (300, 5 * 86400)}
# As kube-proxy's, and a counter of the pods' packets that take the kernel's path.
PROXY = """table inet proxy {
    counter invalid {}
    counter slow {}
    chain services { type nat hook prerouting priority dstnat; }
    chain forward {
        type filter hook forward priority filter
        ct state invalid counter name invalid drop
        iifname != "wf-mirror*" oifname != "wf-mirror*" counter name slow
    }
}
"""


def is_built(build):
    return os.path.exists(os.path.join(build, PROGRAM))


def skip_unless_built():
    if not is_built(build_directory()):
        raise Skip("weft-fast is not built: it needs clang and libbpf-dev")


def wait_detached(node):
    wait_until(lambda: not programs(node, "eth0") or NotYet("still there"), WAIT_S,
               "the filters going", poll_s=0.2)


def serve(node, pod):
    node.nft(f"""flush chain inet proxy services
                 add rule inet proxy services ip daddr {SERVICE} dnat ip to {pod.address}
                 add rule inet proxy services ip6 daddr {SERVICE6} dnat ip6 to {pod.address6}""")


def tap(place):
    with inside(place):
        wire = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM)
        wire.bind(("eth0", ETH_P_ALL))
    return wire


def tunnel_mac(node):
    return bytes.fromhex(node.json("ip", "-j", "link", "show", "weft-vx")[0]["address"]
                         .replace(":", ""))


def on_tunnel(node, unit="packets"):
    """What the tunnel's device has sent."""
    return node.json("ip", "-s", "-j", "link", "show", "weft-vx")[0]["stats64"]["tx"][unit]


def metric(node, name):
    """Its values: in, out and local."""
    with inside(node):
        sock = socket.create_connection(("127.0.0.1", 6786), WAIT_S)
    with sock, sock.makefile(encoding="utf-8") as answer:
        sock.sendall(b"GET /metrics HTTP/1.0\r\n\r\n")
        return [int(n) for n in re.findall(rf'(?m)^{name}{{\w+="\w+"}} (\d+)', answer.read())]


def carried(nodes):
    return [count for node in nodes for count in metric(node, "weft_ebpf_packets_total")[:2]]


def wait_carried(nodes, traffic, what):
    """Until each node has carried some of that traffic, in and out."""
    def all_rise():
        before = carried(nodes)
        traffic()
        more = [now - was for now, was in zip(carried(nodes), before)]
        return all(more) or NotYet(f"packets in and out, by node: {more}")
    wait_until(all_rise, WAIT_S, f"eBPF {what}")


def wait_open(client, *servers):
    """Until the programs carry flows between these pods, on both nodes."""
    def totals():
        return [sum(metric(node, "weft_ebpf_packets_total"))
                for node in (client.node, server.node)]

    def is_carried():
        before = totals()
        with Pair(client, server) as pair, contextlib.suppress(TimeoutError):
            for end in pair.ends:
                end.settimeout(1)
            pair.echo(100)
        more = [now - was for now, was in zip(totals(), before)]
        return min(more) >= 40 or NotYet(f"packets by node: {more}")
    for server in servers:
        wait_until(is_carried, WAIT_S, f"eBPF from {client.name} to {server.name}", poll_s=0.2)


def assert_carries_none(nodes, traffic, what):
    before = carried(nodes)
    traffic()
    assert carried(nodes) == before, f"packets through eBPF {what}"


@contextlib.contextmanager
def one_processor():
    """Packets then keep their order."""
    all_of_them = os.sched_getaffinity(0)
    os.sched_setaffinity(0, [min(all_of_them)])
    try:
        yield
    finally:
        os.sched_setaffinity(0, all_of_them)


class Pair(contextlib.AbstractContextManager):
    """A flow of UDP between two pods."""

    def __init__(self, client, server):
        self.pods = client, server
        self.nodes = [pod.node for pod in self.pods]
        self.ends = [new_socket(pod, False, socket.SOCK_DGRAM) for pod in self.pods]
        for pod, end in zip(self.pods, self.ends):
            end.settimeout(WAIT_S)
            end.bind((pod.address, 0))
        self.client, self.server = self.ends
        self.client.connect(self.server.getsockname())
        self.server.connect(self.client.getsockname())

    def __exit__(self, *_):
        for end in self.ends:
            end.close()

    def echo(self, count=20, data=b"genuine"):
        for _ in range(count):
            for sender, receiver in (self.ends, self.ends[::-1]):
                sender.send(data)
                assert receiver.recv(2048) == data, "the next datagram"

    def warm(self, what="of a new flow"):
        wait_carried(self.nodes, self.echo, what)
        return self

    def packet(self, data, ttl=64, tos=0):
        """As the client would send it."""
        (source, sport), (target, dport) = (end.getsockname() for end in self.ends)
        head = struct.pack("!BBHHHBBH4s4s", 0x45, tos, 28 + len(data), 1, 0, ttl, 17, 0,
                           socket.inet_aton(source), socket.inet_aton(target))
        checksum = -sum(struct.unpack("!10H", head)) % 0xffff
        return (head[:10] + struct.pack("!H", checksum) + head[12:] +
                struct.pack("!4H", sport, dport, 8 + len(data), 0) + data)

    def tunnel_packet(self, data, **fields):
        return (struct.pack("!II", 0x08000000, 6785 << 8) + tunnel_mac(self.nodes[1]) +
                b"\x02\0\0\0\0\x01\x08\0" + self.packet(data, **fields))

    def assert_stops(self, send, what):
        """Each one follows a genuine packet, so that it finds its flow in the table."""
        def mixed():
            for _ in range(20):
                self.echo(3)
                send()
            self.echo(1)
        with one_processor():
            wait_carried(self.nodes, mixed, f"beside {what}")
        step(f"no way for {what}")

    def mark_after(self, change):
        """Keeps the flow busy while `change` runs, and sends b"after" when it returns."""
        done = threading.Event()

        def keep_open():
            while not done.wait(0.002):
                self.client.send(b"before")
        with one_processor():
            self.warm()
            sender = threading.Thread(target=keep_open)
            sender.start()
            try:
                change()
                for _ in range(5):
                    self.client.send(b"after")
            finally:
                done.set()
                sender.join()


def drain(sock):
    """What arrives until it has been quiet for a moment."""
    while select.select([sock], [], [], GRACE_S)[0]:
        yield sock.recv(65536)


def check_forgeries(cluster, client, near, far):
    with Pair(client, far) as pair, new_socket(cluster.router, False, socket.SOCK_DGRAM) as \
            stranger, new_socket(near, False, socket.SOCK_RAW, socket.IPPROTO_RAW) as raw:
        forged = pair.tunnel_packet(b"forged")
        pair.assert_stops(lambda: raw.sendto(pair.packet(b"forged"), (far.address, 0)),
                           "a pod with its neighbour's address")
        pair.assert_stops(lambda: stranger.sendto(forged, (far.node.address, 6785)),
                           "a host that is no member")


def check_headers(client, far):
    """A pod sees what the kernel's path would show it."""
    def fields():
        return [data[0] for _, _, data in pair.server.recvmsg(2048, 64)[1]]

    def marked():
        for _ in range(20):
            pair.echo(3)
            pair.client.send(b"genuine")
            assert fields() == [62, 0x20 | ECT0], "TTL and TOS"
            as_tunnel(member).sendto(congested, (far.node.address, 6785))
            assert fields() == [63, CE], "TTL and TOS after congestion of the underlay"
    with Pair(client, far) as pair, one_processor(), \
            new_socket(client.node, False, socket.SOCK_DGRAM) as member, \
            new_socket(client, False, socket.SOCK_RAW, socket.IPPROTO_RAW) as raw:
        congested = pair.tunnel_packet(b"genuine", tos=ECT0)
        member.setsockopt(socket.IPPROTO_IP, socket.IP_TOS, CE)
        pair.client.setsockopt(socket.IPPROTO_IP, socket.IP_TOS, 0x20 | ECT0)
        for option in (IP_RECVTTL, socket.IP_RECVTOS):
            pair.server.setsockopt(socket.IPPROTO_IP, option, 1)
        wait_carried(pair.nodes, marked, "with ECN")
        pair.assert_stops(lambda: [raw.sendto(pair.packet(b"expired", ttl), (far.address, 0))
                                    for ttl in (1, 2)], "a TTL that ends on the way")


def check_numbers(client, far):
    """Flows that each count their outer packets would meet, and their fragments be mixed. The
    VXLAN device does count, so wait until the packets bypass it."""
    def is_wrapping():
        before = on_tunnel(client.node)
        wait_open(client, far)
        return on_tunnel(client.node) - before < 50
    if os.uname().release.startswith("5.10."):  # eBPF can add them since 5.13
        return
    wait_until(is_wrapping, WAIT_S, "eBPF adding the tunnel's headers")
    with tap(far.node) as wire, Pair(client, far) as pair, one_processor():
        wire.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 16 << 20)
        wait_carried(pair.nodes, lambda: pair.echo(50, b"numbered"), "of numbered packets")
        source, numbers = socket.inet_aton(client.node.address), []
        while select.select([wire], [], [], 0)[0]:
            packet = wire.recv(2048)
            if packet.endswith(b"numbered") and packet[12:16] == source:
                numbers.append(int.from_bytes(packet[4:6], "big"))
    jumps = sum((b - a) % 65536 > 4096 for a, b in zip(numbers, numbers[1:]))
    assert jumps > 0, f"the outer packets are counted: {numbers}"


def transfer(client, server, data, six=False):
    """Over TCP. Returns when both ends have closed."""
    with inside(server):
        listener = socket.create_server((server.address6 if six else server.address, 0),
                                        family=socket.AF_INET6 if six else socket.AF_INET)
    with listener, inside(client):
        sending = socket.create_connection(listener.getsockname()[:2], WAIT_S)
        receiving = listener.accept()[0]

    def send():
        with sending:
            rest = memoryview(data)
            while rest:  # sendall() would apply the timeout to the whole stream
                rest = rest[sending.send(rest):]
    sender = threading.Thread(target=send)
    sender.start()
    receiving.settimeout(WAIT_S)
    with receiving, receiving.makefile("rb") as stream:
        assert stream.read() == data, "a stream arrives changed"
    sender.join()


def set_offload(node, command, on):
    """ethtool -K eth0"""
    value = ctypes.create_string_buffer(struct.pack("II", command, on))
    with new_socket(node, False, socket.SOCK_DGRAM) as sock:
        fcntl.ioctl(sock, SIOCETHTOOL, struct.pack("16sP16x", b"eth0", ctypes.addressof(value)))


def check_streams(client, far):
    """Veths alone would neither cut a packet into segments, nor look at its checksums."""
    def streams():
        for six in (False, True):
            transfer(client, far, data, six)
    nodes, data = [client.node, far.node], os.urandom(2 << 20)
    counted = metric(far.node, "weft_tunnel_bytes_total")[0]
    wait_carried(nodes, streams, "of a stream")
    assert metric(far.node, "weft_tunnel_bytes_total")[0] - counted > len(data), (
        "the tunnel's bytes lack those of eBPF")
    for node, device in ((client.node, "eth0"), (client, "eth0")):
        node.run("tc", *f"qdisc add dev {device} root tbf rate 9gbit burst 9k limit 9m".split())
        wait_carried(nodes, streams, f"with segments at {device}")
        node.run("tc", "qdisc", "del", "dev", device, "root")
    set_offload(client.node, ETHTOOL_STXCSUM, False)
    for gro in (True, False):
        set_offload(far.node, ETHTOOL_SGRO, gro)
        wait_carried(nodes, streams, f"with checksums, GRO {gro}")
    set_offload(client.node, ETHTOOL_STXCSUM, True)
    for pod in (client, far):
        errors = pod.json("nstat", "-asjz", "TcpInCsumErrors", "IpInHdrErrors")["kernel"]
        assert set(errors.values()) == {0}, f"{errors} in {pod.name}"
    step("streams arrive whole")


def check_limits(client, node):
    rate, data = 400_000_000, bytes(1 << 20)
    pod = node.pod("limited").attach({**CONFIG, "runtimeConfig": {"bandwidth": {
        "ingressRate": rate, "egressRate": rate}}})
    later = node.pod("later").attach()
    wait_open(client, later)
    later.remove()
    wait_carried([client.node], lambda: transfer(client, pod, data), "to a pod with limits")
    transfer(pod, client, data)
    shaped = [qdisc["bytes"] for qdisc in node.json("tc", "-s", "-j", "qdisc", "show")
              if qdisc["kind"] == "tbf"]
    assert len(shaped) == 2 and min(shaped) > len(data), f"the limits have seen {shaped} bytes"
    assert pod.check()[0] == 0, "CHECK of a pod with limits"
    pod.remove()
    step("each packet of a pod with limits passes them")


def check_mtu(client, far):
    """Only the route knows the peer's lower MTU: all devices of this node would take more."""
    far.node.ip("link set eth0 mtu 1400")
    wait_until(lambda: "mtu 1350" in client.node.run("ip", "route", "get", far.address) or
               NotYet("not yet"), WAIT_S, "the route's lower MTU")
    with Pair(client, far) as pair, one_processor():
        pair.client.setsockopt(socket.IPPROTO_IP, IP_MTU_DISCOVER, IP_PMTUDISC_DO)
        pair.echo()
        pair.client.send(bytes(1400))
        select.select([pair.client], [], [], WAIT_S)
        assert pair.client.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR), (
            "the pod is not told of the route's MTU")
    far.node.ip("link set eth0 mtu 1500")
    step("a packet above the route's MTU is refused")


def check_packets(cluster, client, near, far):
    check_headers(client, far)
    check_numbers(client, far)
    check_forgeries(cluster, client, near, far)
    check_streams(client, far)
    check_limits(client, far.node)
