# SPDX-License-Identifier: Apache-2.0
"""Who can talk to whom: sockets of this process in pods and nodes, for the tests of policies."""

import contextlib
import ctypes
import json
import os
import select
import signal
import socket
import struct
import threading

from check import must, must_equal
from node import CONFIG
from space import Netns, NotYet, Patience, wait_until

LIBC = ctypes.CDLL(None, use_errno=True)
CLONE_NEWNET, SO_RCVBUFFORCE = 0x40000000, 33
KINDS = {"tcp": socket.SOCK_STREAM, "udp": socket.SOCK_DGRAM}
WAIT_S = 5
GRACE_S = 0.1  # for a wrong answer, after all right ones have come
NUMBER = struct.Struct("!Q")


def load(nodes, objects):
    """Returns when the kernels have them."""
    for node in nodes:
        with open(node.root("/tmp/policies.json"), "w", encoding="utf-8") as f:
            json.dump({"apiVersion": "v1", "kind": "List", "items": objects}, f)
        node.run("weftctl", "policy", "load", "--yes", "/tmp/policies.json")


def must_parse_ruleset(node):
    """nft can read what it lists. The copy needs another name, because the table may be locked."""
    node.run("nft", "-c", "-f", "-", stdin=node.run("nft", "list", "ruleset").replace(
        "table inet weft ", "table inet copy "))


def config(ns="rig", http=80, **labels):
    return {**CONFIG, "args": {"cni": {
        "namespace": ns, "labels": [{"key": k, "value": v} for k, v in labels.items()],
        "ports": [{"name": "http", "containerPort": http, "protocol": "TCP"}]}}}


def attach(node, name, **more):
    return node.pod(name).attach(config(**more))


@contextlib.contextmanager
def stopped(agent):
    os.kill(agent.pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(agent.pid, signal.SIGCONT)


@contextlib.contextmanager
def inside(place):
    path = (place.space.root(place.path) if isinstance(place, Netns) else
            f"/proc/{place.holder.pid}/ns/net")
    with open("/proc/thread-self/ns/net", "rb") as home, open(path, "rb") as there:
        must(LIBC.setns(there.fileno(), CLONE_NEWNET) == 0, f"cannot enter {place.name}")
        try:
            yield
        finally:
            must(LIBC.setns(home.fileno(), CLONE_NEWNET) == 0, "cannot return")


def new_socket(place, six, kind, protocol=0):
    with inside(place):
        sock = socket.socket(socket.AF_INET6 if six else socket.AF_INET, kind, protocol)
    sock.setblocking(False)
    sock.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 4 << 20)
    return sock


def as_tunnel(sock):
    """Root may send to a tunnel's port, with a priority that users cannot set."""
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_PRIORITY, 16)
    return sock


def listen(place, six, protocol, port):
    sock = new_socket(place, six, KINDS[protocol])
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    if six:
        sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
    sock.bind(("", port))
    if protocol == "tcp":
        sock.listen(256)
    return sock


def send_ping(sock, address):
    """The kernel adds IPv6's checksum."""
    head = b"\x80\0\0\0" if ":" in address else b"\x08\0\xf7\xfd"
    sock.sendto(head + b"\0\1\0\1", (address, 0))


class Door:
    """One try. `to` is the place where the address leads."""

    def __init__(self, source, to, what="tcp/80", address=None):
        self.source, self.to, self.address = source, to, address or to.address
        self.protocol, _, port = what.partition("/")
        self.port, self.six = int(port or 0), ":" in self.address
        self.name = f"{source.name} -> {to.name} ({self.address}) {what}"

    def knock(self):
        if self.protocol == "icmp":
            sock = new_socket(self.source, self.six, socket.SOCK_RAW,
                              socket.IPPROTO_ICMPV6 if self.six else socket.IPPROTO_ICMP)
        else:
            sock = new_socket(self.source, self.six, KINDS[self.protocol])
        sock.connect_ex((self.address, self.port))
        if self.protocol == "udp":
            sock.send(b"?")
        elif self.protocol == "icmp":
            send_ping(sock, self.address)
        return sock

    def is_answered(self, sock):
        """A reset or an ICMP error counts: a refusal must be silent."""
        if self.protocol != "icmp":
            return True
        packet = sock.recv(2048)
        return packet[0] == 129 if self.six else packet[20] == 0


def answered(allowed, refused, seconds=WAIT_S):
    """Knocks at all doors at once, the refused ones first. Returns the names of the open ones."""
    with contextlib.ExitStack() as stack:
        doors, found = [*refused, *allowed], set()
        servers = {key: stack.enter_context(listen(*key))
                   for key in {(d.to, d.six, d.protocol, d.port) for d in doors if d.port}}
        echoes = [sock for key, sock in servers.items() if key[2] == "udp"]
        waiting = {stack.enter_context(door.knock()): door for door in doors}
        patience = Patience(seconds)
        while True:
            complete = all(door.name in found for door in allowed) or patience.is_over()
            tcp = [sock for sock, door in waiting.items() if door.protocol == "tcp"]
            ready = sum(select.select([*echoes, *(waiting.keys() - tcp)], tcp, [], GRACE_S), [])
            if complete and not ready:
                return found
            for sock in ready:
                if sock in echoes:
                    sock.sendto(*sock.recvfrom(64))
                elif waiting[sock].is_answered(sock):
                    found.add(waiting.pop(sock).name)


def must_judge(allowed, refused, what):
    found = answered(allowed, refused)
    must_equal([door.name for door in refused if door.name in found], [], f"let through {what}")
    must_equal([door.name for door in allowed if door.name not in found], [], f"refused {what}")


def wait_open(*doors):
    wait_until(lambda: len(answered(doors, [], 0.2)) == len(doors) or NotYet("closed"), 90,
               f"{doors[0].name} to open")


class Hammer(contextlib.AbstractContextManager):
    """Sends a datagram each millisecond, also while the pod has no address yet."""

    def __init__(self, source, address, port):
        self.sock = new_socket(source, False, socket.SOCK_DGRAM)
        self.to, self.sent, self.over = (address, port), 0, threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self):
        while not self.over.wait(0.001):
            with contextlib.suppress(OSError):
                self.sock.sendto(b"!", self.to)
                self.sent += 1

    def wait_more(self, count):
        goal = self.sent + count
        wait_until(lambda: self.sent >= goal, 30, "the sender", poll_s=0.002)

    def __exit__(self, *_):
        self.over.set()
        self.thread.join()
        self.sock.close()


class End:
    """Sends numbers whether any come back or not, and counts those of the other end."""

    def __init__(self, sock):
        self.sock, self.sent, self.heard_bytes = sock, 0, 0

    @property
    def heard(self):
        return self.heard_bytes // NUMBER.size

    def send(self):
        self.sent += 1
        with contextlib.suppress(OSError):
            self.sock.send(NUMBER.pack(self.sent))

    def receive(self):
        with contextlib.suppress(OSError):
            while data := self.sock.recv(65536):
                self.heard_bytes += len(data)


class Flows(contextlib.AbstractContextManager):
    """Connections in which both ends send all the time."""

    def __init__(self, rate=100):
        self.ends, self.ticks, self.sending = {}, 0, True
        self.over = threading.Event()
        self.thread = threading.Thread(target=self.run, args=(1 / rate,), daemon=True)
        self.thread.start()

    def __exit__(self, *_):
        self.over.set()
        self.thread.join()
        for end in sum(self.ends.values(), ()):
            end.sock.close()

    def run(self, tick_s):
        while not self.over.wait(tick_s):
            for end in sum(list(self.ends.values()), ()):
                if self.sending:
                    end.send()
                end.receive()
            self.ticks += 1

    def open(self, door):
        server = listen(door.to, door.six, door.protocol, door.port)
        client = door.knock()
        must(Patience(WAIT_S).wait_readable(server.fileno()), f"{door.name} is closed")
        if door.protocol == "udp":
            server.connect(server.recvfrom(64)[1])
        else:
            with server:
                server = server.accept()[0]
            server.setblocking(False)
            for sock in (client, server):
                sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.ends[door] = End(client), End(server)
        return door

    def heard(self, doors):
        return {door.name: [end.heard for end in self.ends[door]] for door in doors}

    def wait_ticks(self, count):
        goal = self.ticks + count
        wait_until(lambda: self.ticks >= goal, 60, "the senders")

    def wait_more(self, doors, count=10):
        goals = [(door, end, end.heard + count) for door in doors for end in self.ends[door]]

        def more():
            stuck = [door.name for door, end, goal in goals if end.heard < goal]
            return not stuck or NotYet(f"stuck: {stuck}")
        wait_until(more, 60, "flows going on")

    def must_end(self, doors, seconds=1, quiet_ticks=60):
        """Only a silence that began late can fail."""
        patience = Patience(seconds)
        while True:
            late, before = patience.is_over(), self.heard(doors)
            self.wait_ticks(quiet_ticks // 6)
            if self.heard(doors) == before:
                self.wait_ticks(quiet_ticks)
            if self.heard(doors) == before:
                return
            must(not late, f"flows go on after {seconds} s: {before}, then {self.heard(doors)}")

    def must_have_lost_none(self, doors):
        def whole():
            short = [(door.name, a.sent - b.heard, b.sent - a.heard) for door in doors
                     for a, b in [self.ends[door]] if (a.sent, b.sent) != (b.heard, a.heard)]
            return not short or NotYet(f"lost: {short}")
        self.sending = False
        self.wait_ticks(2)
        wait_until(whole, 5, "all packets of allowed flows")
        self.sending = True


def send_half(source, claimed, to, number, half):
    """Fragment 0 or 1 of a UDP datagram for port 7, from the address `claimed`."""
    six = ":" in to
    family = socket.AF_INET6 if six else socket.AF_INET
    ends = socket.inet_pton(family, claimed) + socket.inet_pton(family, to)
    datagram = bytearray(struct.pack("!HHHHQQQ", 7, 7, 32, 0, number, 0, 0))
    total = sum(struct.unpack(f"!{len(ends) // 2 + 16}H", ends + datagram))
    total += len(datagram) + socket.IPPROTO_UDP
    datagram[6:8] = struct.pack("!H", 0xffff - total % 0xffff)
    if six:
        head = struct.pack("!IHBB32sBBHI", 6 << 28, 24, socket.IPPROTO_FRAGMENT, 64, ends,
                           socket.IPPROTO_UDP, 0, 16 if half else 1, number)
    else:
        head = struct.pack("!BBHHHBBH8s", 0x45, 0, 36, number, 2 if half else 0x2000, 64,
                           socket.IPPROTO_UDP, 0, ends)
    with new_socket(source, six, socket.SOCK_RAW, socket.IPPROTO_RAW) as sock:
        sock.sendto(head + datagram[16 * half:][:16], (to, 0))


def forge_error(source, to, quoted):
    """An ICMP error that quotes a UDP datagram: (source address, port, destination, port)."""
    inner = struct.pack("!BBHIBBH4s4sHHHH", 0x45, 0, 28, 0, 64, socket.IPPROTO_UDP, 0,
                        socket.inet_aton(quoted[0]), socket.inet_aton(quoted[2]), quoted[1],
                        quoted[3], 8, 0)
    packet = bytearray(b"\x03\x03" + bytes(6) + inner + os.urandom(8))
    total = sum(struct.unpack(f"!{len(packet) // 2}H", packet))
    packet[2:4] = struct.pack("!H", 0xffff - total % 0xffff)
    with new_socket(source, False, socket.SOCK_RAW, socket.IPPROTO_ICMP) as sock:
        sock.sendto(packet, (to.address, 0))
