# SPDX-License-Identifier: Apache-2.0
"""Traffic between pods and hosts, and what became of it.

    ping, assert_all_answer    one echo request for each pair
    Dial, assert_verdicts      which connections open, and which are silently refused
    connect, is_reset          one TCP connection: its source after NAT, or that nobody listens
    serving, ask               the same between programs, for a server that stays
    Flows                      open connections in which both ends keep sending
    Hammer, assert_silent      datagrams of which none may arrive
    Stream                     numbered datagrams, to count losses
    Traffic                    a Stream, iperf3 and new connections, all at once
    spoof, Capture             forged frames, and whether they arrive

Pings, ask(), spoof(), Stream and Traffic run programs in the pods. The rest uses sockets of this
process, which is much cheaper.
"""

import contextlib
import ctypes
import enum
import errno
import json
import os
import select
import signal
import socket
import struct
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

from wefttest import Deadline, NotYet, RigError, wait_until
from wefttest.layout import OUTSIDE, TOOLS
from wefttest.programs.spoof import ETH_P_ALL, TOKEN, checksum

AT_ONCE = 12             # pings in flight: two cores have to carry them
STREAM_PORT = 7000
RATE_HZ = 1000
PING_S = 5               # an answer ends the wait; a loaded machine may take its time


def python(program):
    """The command that runs a script of wefttest/programs in a place."""
    return sys.executable, "-B", "-E", "-s", f"{TOOLS}/{program}.py"


def ping(place, address, seconds=PING_S, *options):
    """One echo request. None when it was answered, else ping's own words."""
    done = place.run("ping", "-n", "-c", "1", "-W", seconds, *options, address, check=False)
    if done.returncode == 0:
        return None
    words = (done.stderr + done.stdout).strip().splitlines()
    return words[-1] if words else "no answer"


def ping_all(pairs, seconds=PING_S):
    """`pairs`: (place, address, what it is). Returns (how many were answered, failures as text)."""
    with ThreadPoolExecutor(AT_ONCE) as pool:
        answers = list(pool.map(lambda pair: ping(pair[0], pair[1], seconds), pairs))
    failures = [f"{place.name} -> {what} ({address}): {answer}"
                for (place, address, what), answer in zip(pairs, answers) if answer]
    return len(pairs) - len(failures), failures


def matrix(cluster, pods):
    """Every pair that must work: pod to pod, to its own and the other nodes by both of their
    addresses, and to the outside; node to every pod."""
    targets = [(pod.address, pod.name) for pod in pods]
    targets += [(node.address, node.name) for node in cluster.nodes if ":" not in node.address]
    targets += [(node.overlay_address(), f"{node.name} in the range") for node in cluster.nodes]
    targets.append((OUTSIDE, "the outside host"))
    pairs = [(pod, address, what) for pod in pods for address, what in targets
             if address != pod.address]
    pairs += [(node, pod.address, pod.name) for node in cluster.nodes for pod in pods]
    return pairs


def assert_all_answer(pairs, seconds=PING_S):
    if not pairs:
        raise RigError("nobody was asked: there is no pair to ping")
    answered, failures = ping_all(pairs, seconds)
    if failures:
        raise RigError(f"{len(failures)} of {len(pairs)} pings were not answered:\n  " +
                       "\n  ".join(failures[:20]))
    return answered


def wait_line(process, seconds, what):
    """The next line of a program's output."""
    fd = process.stdout.fileno()
    deadline = Deadline(seconds)
    line = b""
    while not line.endswith(b"\n"):
        if not deadline.wait_readable(fd):
            raise RigError(f"{what}: no line within {seconds} s")
        byte = os.read(fd, 1)
        if not byte:
            raise RigError(f"{what}: ended with {process.wait()}")
        line += byte
    return line.decode().strip()


def start_server(place, program, *arguments):
    process = place.popen(*python(program), "serve", *arguments, stdout=subprocess.PIPE)
    wait_line(process, 30, f"{program} server in {place.name}")
    return process


def stop(process):
    process.kill()
    process.wait()
    process.stdout.close()


@contextlib.contextmanager
def serving(places, port):
    """A TCP server in each place, which tells ask() the name of that place."""
    with contextlib.ExitStack() as stack:
        for place in places:
            stack.callback(stop, start_server(place, "tcp", place.name, port))
        yield


class Stream:
    """A running echo stream from one place to another. `with Stream(...) as s: ...; s.end()`"""

    def __init__(self, source, target, address=None, rate=RATE_HZ, port=STREAM_PORT):
        self.name = f"stream {source.name} -> {target.name}"
        self.server = start_server(target, "stream", port)
        self.sender = source.popen(*python("stream"), "send", address or target.address, port,
                                   rate, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.result = None
        self.heard = 0

    def __enter__(self):
        try:
            self.wait_more(200)
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, *_):
        self.close()

    def wait_more(self, count, seconds=20):
        """Until that many further echoes have come (in hundreds)."""
        self.drain()
        wanted = self.heard + count
        while self.heard < wanted:
            self.heard = int(wait_line(self.sender, seconds, self.name))

    def drain(self):
        """Skip the lines that say what was heard until now."""
        while select.select([self.sender.stdout], [], [], 0)[0]:
            self.heard = int(wait_line(self.sender, 1, self.name))

    def end(self):
        """Stop sending, wait for the last echoes and return what became of all of them."""
        self.sender.stdin.close()
        line = "0"
        while not line.startswith("{"):
            line = wait_line(self.sender, 30, self.name)
        self.result = json.loads(line)
        return self.result

    def assert_no_loss(self):
        """Ends the stream."""
        result = self.end()
        assert result["lost"] == 0, f"{self.name}: {result}"

    def close(self):
        for process in (self.sender, self.server):
            stop(process)
        if not self.sender.stdin.closed:
            self.sender.stdin.close()


class Beats(contextlib.AbstractContextManager):
    """One end of a connection that sends at its own pace, or not at all, so that each direction can
    be judged alone. The arguments are those of programs/beats.py."""

    def __init__(self, place, *arguments):
        self.name = f"{place.name} ({' '.join(map(str, arguments))})"
        self.process = place.popen(*python("beats"), *arguments, stdin=subprocess.PIPE,
                                   stdout=subprocess.PIPE)
        wait_line(self.process, 30, self.name)

    def __exit__(self, *_):
        stop(self.process)
        self.process.stdin.close()

    def state(self):
        self.process.stdin.write(b"\n")
        self.process.stdin.flush()
        return json.loads(wait_line(self.process, 30, self.name))


def ask(place, address, port, length=0, *source):
    """Connect from a place, from a source of one's choice; the server's name, the client it saw
    and the bytes it echoed."""
    done = place.run(*python("tcp"), "ask", address, port, length, *source, check=False)
    if done.returncode:
        words = done.stderr.strip().splitlines() or ["no reason given"]
        raise RigError(f"{place.name} -> {address}:{port}: {words[-1]}")
    return json.loads(done.stdout)


LIBC = ctypes.CDLL(None, use_errno=True)
CLONE_NEWNET, SO_RCVBUFFORCE = 0x40000000, 33
KINDS = {"tcp": socket.SOCK_STREAM, "udp": socket.SOCK_DGRAM}
WAIT_S = 30  # for what must arrive
GRACE_S = 0.1  # for a wrong answer, after all right ones have come
NUMBER = struct.Struct("!Q")


@contextlib.contextmanager
def inside(place):
    path = place.namespaces[0]
    with open("/proc/thread-self/ns/net", "rb") as home, open(path, "rb") as there:
        assert LIBC.setns(there.fileno(), CLONE_NEWNET) == 0, f"cannot enter {place.name}"
        try:
            yield
        finally:
            assert LIBC.setns(home.fileno(), CLONE_NEWNET) == 0, "cannot return"


def new_socket(place, six, kind, protocol=0):
    with inside(place):
        sock = socket.socket(socket.AF_INET6 if six else socket.AF_INET, kind, protocol)
    sock.setblocking(False)
    sock.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 4 << 20)
    return sock


def udp_socket(place, to):
    """Of the family of the address `to`."""
    return new_socket(place, ":" in to, socket.SOCK_DGRAM)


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


def receive(sock, what):
    """The next datagram and its sender."""
    assert Deadline(WAIT_S).wait_readable(sock.fileno()), f"{what} did not come"
    return sock.recvfrom(2048)


def assert_silent(server, what=""):
    if select.select([server], [], [], 0)[0]:
        raise AssertionError(f"a packet from {server.recvfrom(64)[1]} came through {what}")


def send_datagrams(source, address, ports):
    with udp_socket(source, address) as sock:
        sock.setblocking(True)
        for port in ports:
            sock.sendto(b"?", (address, port))


def wait_datagram(client, target, server):
    """The client sends until the server hears it. Returns the source that the server sees."""
    def heard():
        client.sendto(b"x", target)
        with contextlib.suppress(BlockingIOError):
            return server.recvfrom(16)[1]
        return NotYet("nothing came")
    return wait_until(heard, WAIT_S, f"a datagram to {target}")


def source_ports(place, port, server, address):
    """One UDP socket on `port` exchanges datagrams with four peers on `server`, as a program does
    that punches holes. Returns the set of the source ports that they see."""
    seen = set()
    with listen(place, ":" in address, "udp", port) as client:
        for number in range(3478, 3482):
            with listen(server, ":" in address, "udp", number) as peer:
                source = wait_datagram(client, (address, number), peer)
                peer.sendto(b"!", source)
                receive(client, f"the answer to port {source[1]}")
                seen.add(source[1])
    return seen


def connect(place, address, port, server, size=1):
    """Connects by TCP to a socket of listen(), and sends `size` bytes both ways. Returns the source
    address that the server sees, or NotYet if the connection fails."""
    with new_socket(place, ":" in address, socket.SOCK_STREAM) as client:
        client.settimeout(WAIT_S)
        try:
            client.connect((address, port))
        except OSError as error:
            return NotYet(f"{place.name} -> {address} port {port}: {error}")
        assert Deadline(WAIT_S).wait_readable(server.fileno()), (
            f"{place.name} -> {address} port {port} ends at another server")
        accepted, source = server.accept()
        with accepted:
            accepted.settimeout(WAIT_S)
            for sender, receiver in ((client, accepted), (accepted, client)) * 3:
                sender.sendall(bytes(size))
                with receiver.makefile("rb") as data:
                    assert data.read(size) == bytes(size), "the connection has lost data"
        return source[0]


def is_reset(place, address, port):
    """Whether a TCP connection is refused by a reset, as at a port where nobody listens."""
    with new_socket(place, ":" in address, socket.SOCK_STREAM) as client:
        client.settimeout(3)
        try:
            client.connect((address, port))
        except OSError as error:
            return isinstance(error, ConnectionRefusedError) or NotYet(str(error))
    return NotYet("it is open")


def send_ping(sock, address):
    """The kernel adds IPv6's checksum."""
    head = b"\x80\0\0\0" if ":" in address else b"\x08\0\xf7\xfd"
    sock.sendto(head + b"\0\1\0\1", (address, 0))


class Outcome(enum.Enum):
    OPEN = enum.auto()
    REJECTED = enum.auto()  # by a reset or an ICMP error
    SILENT = enum.auto()


class Dial:
    """One try. `to` is the place where the address leads."""

    def __init__(self, source, to, what="tcp/80", address=None):
        self.source, self.to, self.address = source, to, address or to.address
        self.protocol, _, port = what.partition("/")
        self.port, self.six = int(port or 0), ":" in self.address
        self.name = f"{source.name} -> {to.name} ({self.address}) {what}"

    def start(self):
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

    def outcome(self, sock):
        """What has woken the socket. On a busy machine we may wait until TCP gives up."""
        if self.protocol == "icmp":
            packet = sock.recv(2048)
            is_echo = packet[0] == 129 if self.six else packet[20] == 0
            return Outcome.OPEN if is_echo else Outcome.SILENT
        try:
            sock.recv(64, socket.MSG_PEEK)
        except BlockingIOError:
            pass  # a TCP connection stands, and has no data
        except OSError as error:
            return Outcome.SILENT if error.errno == errno.ETIMEDOUT else Outcome.REJECTED
        return Outcome.OPEN


def answered(allowed, refused, seconds=WAIT_S):
    """Knocks at all dials at once, the refused ones first. Returns the names of the open ones.
    A refusal must be silent, so a refused dial that is rejected is among them."""
    with contextlib.ExitStack() as stack:
        dials, found = [*refused, *allowed], set()
        servers = {key: stack.enter_context(listen(*key))
                   for key in {(d.to, d.six, d.protocol, d.port) for d in dials if d.port}}
        echoes = [sock for key, sock in servers.items() if key[2] == "udp"]
        waiting = {stack.enter_context(dial.start()): dial for dial in dials}
        deadline = Deadline(seconds)
        while True:
            complete = all(dial.name in found for dial in allowed) or deadline.is_over()
            tcp = [sock for sock, dial in waiting.items() if dial.protocol == "tcp"]
            ready = sum(select.select([*echoes, *(waiting.keys() - tcp)], tcp, [], GRACE_S), [])
            if complete and not ready:
                return found
            for sock in ready:
                if sock in echoes:
                    sock.sendto(*sock.recvfrom(64))
                    continue
                outcome = waiting[sock].outcome(sock)
                if outcome is Outcome.OPEN or (outcome is Outcome.REJECTED and
                                               waiting[sock] in refused):
                    found.add(waiting.pop(sock).name)
                elif sock in tcp:
                    del waiting[sock]


def assert_verdicts(allowed=(), refused=(), what=""):
    """Tries each dial once. The allowed ones must connect, and the others must get no answer."""
    found = answered(allowed, refused)
    wrong = [f"{dial.name} was let through" for dial in refused if dial.name in found]
    wrong += [f"{dial.name} did not connect" for dial in allowed if dial.name not in found]
    if wrong:
        raise RigError("; ".join(wrong) + (f" ({what})" if what else ""))


def wait_open(*dials):
    """Tries again and again until all of them connect."""
    wait_until(lambda: len(answered(dials, [], 0.2)) == len(dials) or NotYet("closed"), 90,
               f"{dials[0].name} to open")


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

    def open(self, dial):
        server = listen(dial.to, dial.six, dial.protocol, dial.port)
        client = dial.start()
        assert Deadline(WAIT_S).wait_readable(server.fileno()), f"{dial.name} is closed"
        if dial.protocol == "udp":
            server.connect(server.recvfrom(64)[1])
        else:
            with server:
                server = server.accept()[0]
            server.setblocking(False)
            for sock in (client, server):
                sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.ends[dial] = End(client), End(server)
        return dial

    def heard(self, dials):
        return {dial.name: [end.heard for end in self.ends[dial]] for dial in dials}

    def wait_ticks(self, count):
        goal = self.ticks + count
        wait_until(lambda: self.ticks >= goal, 60, "the senders")

    def wait_more(self, dials, count=10):
        goals = [(dial, end, end.heard + count) for dial in dials for end in self.ends[dial]]

        def more():
            stuck = [dial.name for dial, end, goal in goals if end.heard < goal]
            return not stuck or NotYet(f"stuck: {stuck}")
        wait_until(more, 60, "flows going on")

    def assert_ended(self, dials, seconds=10, quiet_ticks=60):
        """Only a silence that began late can fail."""
        deadline = Deadline(seconds)
        while True:
            late, before = deadline.is_over(), self.heard(dials)
            self.wait_ticks(quiet_ticks // 6)
            if self.heard(dials) == before:
                self.wait_ticks(quiet_ticks)
            if self.heard(dials) == before:
                return
            assert not late, f"flows go on after {seconds} s: {before}, then {self.heard(dials)}"

    def assert_none_lost(self, dials):
        def whole():
            short = [(dial.name, a.sent - b.heard, b.sent - a.heard) for dial in dials
                     for a, b in [self.ends[dial]] if (a.sent, b.sent) != (b.heard, a.heard)]
            return not short or NotYet(f"lost: {short}")
        self.sending = False
        self.wait_ticks(2)
        wait_until(whole, WAIT_S, "all packets of allowed flows")
        self.sending = True


def spoof(place, *arguments):
    """Sends forged frames. programs/spoof.py explains the arguments."""
    place.run(*python("spoof"), *arguments)


class Capture:
    """Counts the frames that arrive at an interface, from now until end().

    tokens      frames of spoof()
    ports       their UDP ports
    for_others  IPv4 frames for one of the addresses `others`
    """

    def __init__(self, place, interface="eth0", others=()):
        self.tokens, self.ports, self.for_others = 0, set(), 0
        self.others = set(map(socket.inet_aton, others))
        with inside(place):
            self.sock = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
        self.sock.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 8 << 20)
        self.sock.bind((interface, ETH_P_ALL))
        self.over = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self):
        while not self.over.wait(GRACE_S):
            self.count()

    def count(self):
        with contextlib.suppress(BlockingIOError):
            while True:
                frame, sender = self.sock.recvfrom(4096, socket.MSG_DONTWAIT)
                if sender[2] == socket.PACKET_OUTGOING:
                    continue
                self.for_others += frame[12:14] == b"\x08\x00" and frame[30:34] in self.others
                if TOKEN in frame:
                    self.tokens += 1
                    if frame[23] == socket.IPPROTO_UDP:  # not an ICMP error that quotes it
                        self.ports.add(int.from_bytes(frame[36:38]))

    def end(self):
        self.over.set()
        self.thread.join()
        with self.sock:
            self.count()
        return self


def udp_packet(source, to, ports, text=""):
    """An IP packet of either family, from ports[0] to ports[1]."""
    six = ":" in to
    ends = b"".join(socket.inet_pton(socket.AF_INET6 if six else socket.AF_INET, end)
                    for end in (source, to))
    data = text.encode().ljust(64)
    udp = struct.pack("!HHH", *ports, 72)
    udp += struct.pack("!H", checksum(ends + struct.pack("!HH", 17, 72) + udp + data) or 0xffff)
    if six:
        return struct.pack("!IHBB", 6 << 28, 72, 17, 64) + ends + udp + data
    head = struct.pack("!BBHIBB", 0x45, 0, 92, 0, 64, 17)
    return head + struct.pack("!H", checksum(head + ends)) + ends + udp + data


def send_untracked(source, claimed, to, port):
    """Sends a datagram that is padded beyond its UDP length. Applications receive it, but conntrack
    finds its checksum wrong, and makes no entry."""
    packet = bytearray(udp_packet(claimed, to, (40000, port)) + b"padding!")
    if ":" in to:
        packet[5] += 8  # the kernel corrects the length of an IPv4 packet by itself
    with new_socket(source, ":" in to, socket.SOCK_RAW, socket.IPPROTO_RAW) as sock:
        sock.sendto(packet, (to, 0))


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
    packet[2:4] = struct.pack("!H", checksum(packet))
    with new_socket(source, False, socket.SOCK_RAW, socket.IPPROTO_ICMP) as sock:
        sock.sendto(packet, (to.address, 0))


TCP_PORT, IPERF_PORT = 7200, 7201


def resent(pod, names=("TcpEstabResets", "TcpExtTCPSynRetrans")):
    counters = json.loads(pod.run("nstat", "-asjz", *names))["kernel"]
    return {name: counters[name] for name in names}


class Traffic(contextlib.ExitStack):
    """`with Traffic(a, b) as traffic: ...; traffic.assert_unharmed()`"""

    def __init__(self, source, target):
        super().__init__()
        self.source, self.target = source, target

    def spawn(self, place, *argv):
        process = place.popen(*argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.callback(stop, process)
        return process

    def wait_sockets(self, state, count):
        wait_until(lambda: self.target.run("ss", "-Htn", "state", state, f"sport = {IPERF_PORT}")
                   .count("\n") >= count or NotYet("no socket"), 30, f"iperf3 {state}")

    def __enter__(self):
        address = self.target.address
        self.before = [resent(self.source), resent(self.target)]
        self.callback(stop, start_server(self.target, "tcp", "target", TCP_PORT))
        self.spawn(self.target, "iperf3", "-s", "-J", "-p", IPERF_PORT)
        self.wait_sockets("listening", 1)
        self.iperf = self.spawn(self.source, "iperf3", "-c", address, "-p", IPERF_PORT, "-J",
                                "-t", 0, "-i", 0, "-b", "200M")
        self.wait_sockets("established", 2)
        self.caller = self.spawn(self.source, *python("tcp"), "repeat", address, TCP_PORT)
        wait_line(self.caller, 30, "new connections")
        self.stream = self.enter_context(Stream(self.source, self.target))
        return self

    def assert_unharmed(self):
        """Ends the traffic, and returns a sentence about it."""
        self.stream.wait_more(100)
        result = self.stream.end()
        assert result["lost"] == 0, f"lost by the UDP stream: {result}"
        self.caller.stdin.close()
        connections = int(wait_line(self.caller, 30, "new connections"))
        assert [resent(self.source), resent(self.target)] == self.before, "resets and lost SYNs"
        assert self.iperf.poll() is None, "iperf3 has ended"
        self.iperf.send_signal(signal.SIGINT)
        report = json.loads(self.iperf.stdout.read())
        assert "interrupt" in report["error"], f"iperf3: {report['error']}"
        return (f"{result['sent']} datagrams, {connections} connections and "
                f"{report['end']['sum_sent']['bytes'] >> 20} MiB of iperf3: none lost, no reset")
