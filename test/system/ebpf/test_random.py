# SPDX-License-Identifier: Apache-2.0
"""The same random packets go through the kernel's path and through the eBPF programs, from pods,
members and a stranger, on several processors at once. The pods must receive the same, byte for
byte."""

import concurrent.futures
import os
import random
import select
import socket
import struct

import pytest

from wefttest import ebpf, random_seed, step, traffic
from wefttest.dual import DualCluster

pytestmark = [pytest.mark.ci, pytest.mark.cores(0.5)]

FLOWS, ODD_PACKETS, SENDERS = 1000, 5, 4
HANDSHAKE, BOTH_WAYS_KNOWN = 3, 10
PACKETS = "weft_ebpf_packets_total"
TCP, UDP = socket.IPPROTO_TCP, socket.IPPROTO_UDP
FIN, SYN, RST, ACK = 1, 2, 4, 16
HOST_MAC = bytes.fromhex("0e7765667401")
MUTE = """table inet mute { chain c { type filter hook output priority 0
    icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept; drop; }; }"""


def checksum(data):
    data += bytes(len(data) % 2)
    return struct.pack("!H", -sum(struct.unpack(f"!{len(data) // 2}H", data)) % 0xffff or 0xffff)


class Sender:
    def __init__(self, cluster, pods, seed):
        self.random, self.pods, self.odds = random.Random(seed), pods, 0
        self.taps = {pod: ebpf.tap(pod) for pod in pods}
        self.hosts = {host: traffic.new_socket(host, False, socket.SOCK_DGRAM)
                      for host in (*cluster.nodes, cluster.router)}
        self.macs = {node: ebpf.tunnel_mac(node) for node in cluster.nodes}

    def pick(self, usual, *odd):
        return self.random.choice(odd) if self.random.random() < self.odds else usual

    def packet(self, addresses, ports, protocol, flags, size):
        pick, six = self.pick, ":" in addresses[0]
        ends = b"".join(socket.inet_pton(socket.AF_INET6 if six else socket.AF_INET, address)
                        for address in addresses)
        data = self.random.randbytes(pick(size, 7, 1000, 1386))
        if protocol == TCP:
            head = struct.pack("!HHIIBBHI", *ports, not flags & SYN, 1, 0x50, flags, 9999, 0)
        else:
            head = struct.pack("!4H", *ports, 8 + len(data), 0)
        body, at = head + data, 16 if protocol == TCP else 6
        total = checksum(ends + struct.pack("!HH", protocol, len(body)) + body)
        body = body[:at] + total + body[at + 2:]
        tos, ttl = pick(2, 0, 1, 3, 0xb8), pick(64, 0, 1, 2, 3, 255)
        if six:
            options = pick(b"", bytes([protocol, 0, 1, 4, 0, 0, 0, 0]))
            changed = pick(None, *range(32))
            ends = bytes(byte ^ 0x40 * (i == changed) for i, byte in enumerate(ends))
            return struct.pack("!IHBB", pick(6, 4) << 28 | tos << 20, len(options + body) +
                               pick(0, 9), 60 if options else protocol, ttl) + ends + options + body
        options = pick(b"", b"\1\1\1\1")
        head = struct.pack("!BBHHHBBH", pick(0x45, 0x65) + len(options) // 4, tos,
                           20 + len(options + body) + pick(0, 9), self.random.getrandbits(16),
                           pick(0x4000, 0, 0x2000, 1), ttl, protocol, 0) + ends + options
        return head[:10] + pick(checksum(head), b"no") + head[12:] + body

    def send(self, source, target, packet, kind, may_wrap):
        pick = self.pick
        packet = pick(packet, packet + b"padding", packet[:self.random.randrange(20, 40)])[:1450]
        if not may_wrap or self.random.random() > 7 * self.odds:
            self.taps[pick(source, *self.pods)].sendto(
                packet, ("eth0", kind, 0, 0, self.pick(HOST_MAC, b"\2other")))
            return
        host = self.hosts[pick(source.node, *self.hosts)]
        host.setsockopt(socket.IPPROTO_IP, socket.IP_TOS, self.random.randrange(4))
        traffic.as_tunnel(host)
        host.sendto(struct.pack("!II6s6sH", pick(8 << 24, 0, 9 << 24), pick(6785 << 8, 256),
                                self.pick(self.macs[target.node], b"\2other"), b"\2inner",
                                pick(kind, 0x8100)) + packet, (target.node.address, 6785))

    def flow(self, number):
        """The odd packets meet a new connection, or one with an entry for each direction."""
        ends, six = self.random.sample(self.pods, 2), self.random.random() < 0.5
        protocol = self.random.choice((TCP, UDP))
        client, server = (pod.address6 if six else pod.address for pod in ends)
        called, sound = server, self.random.choice((HANDSHAKE, BOTH_WAYS_KNOWN))
        if ends[1] is self.pods[0] and self.random.random() < 0.5:
            called = ebpf.SERVICE6 if six else ebpf.SERVICE
        for i in range(sound + ODD_PACKETS):
            self.odds = 0.05 if i >= sound else 0
            back = i == 1 or i >= HANDSHAKE and self.random.random() < 0.5
            flags = (SYN, SYN | ACK, ACK)[min(i, 2)]
            if called == server:
                flags = self.pick(flags, SYN, SYN | ACK, FIN | ACK, RST, 0, 0xff)
            order = -1 if back else 1
            packet = self.packet((server, client) if back else (client, called),
                                 (20000 + number, 80)[::order], protocol, flags,
                                 0 if i < HANDSHAKE else 8 + i)
            self.send(*ends[::order], packet, 0x86dd if six else 0x800, back or called == server)


def received(cluster, pods, seed):
    """Raw sockets get what the IP layer of a pod has accepted."""
    socks = {traffic.new_socket(pod, six, socket.SOCK_RAW, protocol): pod.name
             for pod in pods for six in (False, True) for protocol in (TCP, UDP)}
    for sock in socks:
        for option in (socket.IPV6_RECVHOPLIMIT, socket.IPV6_RECVTCLASS):
            if sock.family == socket.AF_INET6:
                sock.setsockopt(socket.IPPROTO_IPV6, option, 1)
    cpus, found = sorted(os.sched_getaffinity(0)), set()
    senders = [Sender(cluster, pods, f"{seed} {i}") for i in range(SENDERS)]

    def send(i):
        os.sched_setaffinity(0, [cpus[i % len(cpus)]])  # Each flow keeps its order.
        for number in range(i, FLOWS, SENDERS):
            senders[i].flow(number)
    with concurrent.futures.ThreadPoolExecutor(SENDERS) as threads:
        list(threads.map(send, range(SENDERS)))
    while ready := select.select(socks, [], [], 0.3)[0]:
        for sock in ready:
            data, fields, _, source = sock.recvmsg(2048, 64)
            found.add((socks[sock], source[0], *(field[2][0] for field in fields), data.hex()))
    for sock in (*socks, *(sock for one in senders for some in (one.taps, one.hosts)
                           for sock in some.values())):
        sock.close()
    return found


def test_both_paths_deliver_the_same():
    ebpf.skip_unless_built()
    seed, results = random_seed(), []
    with DualCluster(3, ebpf.FLAGS) as cluster:
        n1, n2, _ = cluster.nodes
        pods = [n1.pod("a").attach(), n1.pod("b").attach(), n2.pod("c").attach()]
        cluster.wait_connected()
        for node in (n1, n2):
            node.nft(ebpf.PROXY + "flush chain inet proxy forward")
            ebpf.serve(node, pods[0])
        loaders = [node.agent.fast for node in (n1, n2)]
        ebpf.wait_open(*pods)
        for pod in pods:
            pod.nft(MUTE)
        before = ebpf.metric(n1, PACKETS)
        results.append(received(cluster, pods, seed))
        carried = [now - was for now, was in zip(ebpf.metric(n1, PACKETS), before)]
        assert min(carried) > FLOWS / 5, f"the programs have carried only {carried} packets"
        for loader in loaders:
            loader.stop()
            ebpf.wait_detached(loader.node)
            loader.node.run("conntrack", "-F")
        results.append(received(cluster, pods, seed))
    for what, (some, others) in (("eBPF", results), ("the kernel", results[::-1])):
        assert [str(packet)[:250] for packet in some - others][:5] == [], f"only with {what}"
    step(f"both paths deliver the same {len(results[0])} packets; eBPF has carried {carried}")
