# SPDX-License-Identifier: Apache-2.0
"""Sends shots from their attackers, captures at every target, and has the judge decide.

A container's capture is on its interface, so it sees whatever its node has let through. A host's
interfaces would also show what its firewall is about to drop. Hosts therefore capture with raw IP
sockets, which get a packet when a service would.
"""

import collections
import contextlib
import errno
import random
import re
import socket
import struct
import threading

from wefttest import NotYet, traffic, wait_until
from wefttest.ugly import judge, packets

MARK = re.compile(rb"<([0-9a-f]{6})>")
ETHER_TYPES = {False: 0x0800, True: 0x86dd}
ECHO_REQUEST = {socket.AF_INET: (1, 8), socket.AF_INET6: (58, 128)}
ETH_P_ALL, SOL_PACKET, PACKET_VNET_HDR, SO_MEMINFO = 3, 263, 15, 55
BATCH = 200  # of shots between two looks at the captures


class Gun:
    """Sends IP packets as they are, past the sender's own IP stack."""

    def __init__(self, place, link, next_hop=None):
        """`next_hop` is a MAC address, on a link that has them."""
        self.link = link
        with traffic.inside(place):
            self.sock = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
        self.sock.setsockopt(SOL_PACKET, PACKET_VNET_HDR, 1)
        self.sock.bind((link, 0))
        self.macs = next_hop and bytes.fromhex(next_hop.replace(":", "")) + \
            self.sock.getsockname()[4]

    def fire(self, shot):
        kind = ETHER_TYPES[shot.six]
        header = self.macs + kind.to_bytes(2) if self.macs else b""
        for packet in shot.packets:
            try:
                self.sock.sendto(shot.offload + header + packet, (self.link, kind))
            except OSError as error:
                if error.errno != errno.ENOBUFS:  # a link reports so that it dropped the packet
                    raise


def capture_on_link(place):
    with traffic.inside(place):
        return [socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(ETH_P_ALL))]


def capture_behind_firewall(place):
    socks = [traffic.new_socket(place, six, socket.SOCK_RAW, protocol)
             for six in (False, True) for protocol in packets.PROTOCOLS]
    for sock in socks:
        if sock.family == socket.AF_INET6:
            sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVPKTINFO, 1)
    return socks


def source_on_link(data):
    return socket.inet_ntop(*((socket.AF_INET6, data[8:24]) if data[0] >> 4 == 6 else
                              (socket.AF_INET, data[12:16])))


def destination_at_host(sock, data, ancillary):
    """Returns the address, and the protocol with its port."""
    if sock.family == socket.AF_INET6:
        address = ancillary[0][2][:16]
    else:
        address, data = data[16:20], data[4 * (data[0] & 15):]
    service = {6: "tcp", 17: "udp"}.get(sock.proto), int.from_bytes(data[2:4])
    if (sock.proto, data[0]) == ECHO_REQUEST[sock.family]:
        service = judge.PING
    return socket.inet_ntop(sock.family, address), service


class Siege(contextlib.AbstractContextManager):
    """`guns` has a Gun for each party that attacks."""

    def __init__(self, parties, guns, seed):
        self.guns, self.random = guns, random.Random(seed)
        self.shots, self.sent = [], 0
        self.arrived, self.breaches = set(), collections.Counter()
        self.nodes = {party.place.address for party in parties if party.role == "host"}
        self.captures = {}
        for party in parties:
            capture = capture_behind_firewall if party.role == "host" else capture_on_link
            for sock in capture(party.place):
                sock.setsockopt(socket.SOL_SOCKET, traffic.SO_RCVBUFFORCE, 32 << 20)
                self.captures[sock] = party

    def __exit__(self, *_):
        for sock in [*self.captures, *(gun.sock for gun in self.guns.values())]:
            sock.close()

    def load(self, kinds, sender, source, address, port, is_forged=False):
        for kind, make in kinds:
            shot = packets.Shot(len(self.shots), sender, source, address, port, self.random,
                                14 if self.guns[sender].macs else 0, kind, is_forged)
            if (packet := make(shot)) is not None:
                shot.packets.append(bytes(packet))
            self.shots.append(shot)

    def judge_packet(self, sock, data, ancillary, source):
        receiver, address, service = self.captures[sock], None, None
        if receiver.role == "host":
            seen, (address, service) = source[0], destination_at_host(sock, data, ancillary)
            if service == ("udp", packets.VXLAN_PORT) and source[0] in self.nodes:
                return  # what is inside is judged where it arrives
        elif source[2] == socket.PACKET_OUTGOING:
            return
        else:
            seen = source_on_link(data)
        for number in set(MARK.findall(data)):
            shot = self.shots[int(number, 16)]
            if not judge.may_arrive(shot, receiver, seen, address, service):
                self.breaches[f"{shot.sender.place.name} as {shot.source} -> {shot.address} port "
                              f"{shot.port} reached {receiver.place.name}", shot.kind] += 1
            elif receiver is not shot.sender:
                self.arrived.add((shot.sender, receiver, shot.kind))

    def look(self):
        for sock in self.captures:
            used, room = struct.unpack("2I", sock.getsockopt(socket.SOL_SOCKET, SO_MEMINFO, 8))
            assert used < room // 2, "a capture is about to miss packets"
            with contextlib.suppress(BlockingIOError):
                while True:
                    data, ancillary, _, source = sock.recvmsg(65536, 64, socket.MSG_DONTWAIT)
                    if b"<" in data:
                        self.judge_packet(sock, data, ancillary, source)

    def batches(self):
        """Fires every shot once, in a random order, and pauses after each batch."""
        order = self.random.sample(self.shots, len(self.shots))
        for first in range(0, len(order), BATCH):
            for shot in order[first:first + BATCH]:
                self.guns[shot.sender].fire(shot)
                self.sent += len(shot.packets)
            self.look()
            yield

    def fire(self):
        self.arrived.clear()
        for _ in self.batches():
            pass

    @contextlib.contextmanager
    def firing(self):
        """Keeps firing during the block."""
        over, errors = threading.Event(), []

        def run():
            try:
                while not any(over.wait(0.005) for _ in self.batches()):
                    pass
            except Exception as error:
                errors.append(error)
        thread = threading.Thread(target=run)
        thread.start()
        try:
            yield
        finally:
            over.set()
            thread.join()
        if errors:
            raise errors[0]

    def wait_arrived(self, sender, receiver, kinds):
        """Shows that these packets can arrive at all, and that the capture would see them."""
        def are_there():
            self.look()
            missing = [kind for kind in kinds if (sender, receiver, kind) not in self.arrived]
            return not missing or NotYet(str(missing))
        wait_until(are_there, 30, f"packets of {sender.place.name} at {receiver.place.name}")

    def assert_no_breach(self):
        """Since the last call."""
        self.look()
        kinds = collections.defaultdict(list)
        for (way, kind), count in sorted(self.breaches.items()):
            kinds[way].append(f"{kind} ({count})")
        self.breaches.clear()
        assert not kinds, "\n".join(f"{way}: {', '.join(how)}" for way, how in kinds.items())
