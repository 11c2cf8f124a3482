# SPDX-License-Identifier: Apache-2.0
"""Containers without a runtime, which get the labels that the plugins give, a DNS client, and a
fake server for outside names."""

import contextlib
import ipaddress
import pathlib
import select
import socket
import struct
import subprocess
import tempfile
import threading

from wefttest import NotYet, traffic, wait_until
from wefttest.cluster import PROGRAM_SOURCES
from wefttest.pod import cni_config

GATEWAY, FOR_HOSTS = "169.254.1.1", "127.0.0.87"
TYPES = {"A": 1, "PTR": 12, "MX": 15, "AAAA": 28}
CODES = {2: "SERVFAIL", 3: "NXDOMAIN", 5: "REFUSED"}
TRUNCATED, POINTER = 0x200, 0xc0


def config_for(network, *flags, order=0):
    """A flag is a label without a value, such as "weft/internal" or "alias.weft/db"."""
    return cni_config("default", **{"weft/network": network, "weft/order": str(order),
                                    **dict.fromkeys(flags, "")})


def add_container(node, name, network, *flags, **config):
    return node.pod(name).attach(config_for(network, *flags) | config,
                                 CNI_ARGS=f"K8S_POD_NAME={name}")


def connect(pod, network, *flags):
    """Returns the address of the second interface."""
    code, result = pod.cni("ADD", config_for(network, *flags, order=1), CNI_IFNAME="eth1",
                           CNI_ARGS=f"K8S_POD_NAME={pod.name}")
    assert code == 0, result
    return result["ips"][0]["address"].partition("/")[0]


def query_for(name, kind="A"):
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    return struct.pack(">6H", 7, 0x100, 1, 0, 0, 0) + labels + struct.pack(">xHH", TYPES[kind], 1)


def read_name(data):
    return f"{data[1:1 + data[0]].decode()}.{read_name(data[1 + data[0]:])}" if data[0] else ""


def ask(place, name, kind="A", server=GATEWAY, tcp=False):
    """Returns the sorted values, or a word such as "NXDOMAIN"."""
    query = query_for(name, kind)
    with traffic.new_socket(place, ":" in server,
                            socket.SOCK_STREAM if tcp else socket.SOCK_DGRAM) as sock:
        sock.settimeout(30)
        sock.connect((server, 53))
        sock.send(struct.pack(">H", len(query)) * tcp + query)
        with sock.makefile("rb") as f:
            reply = f.read(int.from_bytes(f.read(2), "big")) if tcp else sock.recv(65535)
    flags, count = struct.unpack_from(">2xH2xH", reply)
    if flags & (TRUNCATED | 0xf):
        return CODES.get(flags & 0xf, "TRUNCATED")
    values, rest = [], reply[len(query):]
    for _ in range(count):
        start = 10 + (2 if rest[0] >= POINTER else rest.index(0) + 1)
        end = start + int.from_bytes(rest[start - 2:start], "big")
        data, rest = rest[start:end], rest[end:]
        values.append(read_name(data) if kind == "PTR" else str(ipaddress.ip_address(data)))
    return sorted(values)


def ask_musl(place, name, server=GATEWAY, options=""):
    """Looks a name up as a program on Alpine does. Returns an address, or the error's text."""
    with tempfile.TemporaryDirectory() as root:
        subprocess.run(["musl-gcc", "-static", "-o", f"{root}/lookup",
                        f"{PROGRAM_SOURCES}/lookup.c"], check=True)
        pathlib.Path(root, "etc").mkdir()
        pathlib.Path(root, "etc/resolv.conf").write_text(
            f"nameserver {server}\noptions {options}\n", "ascii")
        with traffic.inside(place):
            return subprocess.check_output(["chroot", root, "/lookup", name], text=True).strip()


def server_socket(node, address):
    """A name server that stays silent, unless the test answers for it."""
    sock = traffic.udp_socket(node, address)
    sock.bind((address, 53))
    return sock


def answer_to(query, address):
    """Gives the end of `address` as the name's IPv4 address."""
    return (query[:2] + b"\x81\x80\0\1\0\1" + query[8:] + b"\xc0\x0c\0\1\0\1\0\0\0\0\0\4" +
            ipaddress.ip_address(address).packed[-4:])


def assert_burst_answered(place, upstream, count, at_once, server=GATEWAY):
    """`upstream`, a server_socket(), answers only when all queries are waiting for it. The client
    sends them in groups of `at_once`, and repeats none."""
    waiting, address = [], upstream.getsockname()[0]
    with traffic.udp_socket(place, server) as client:
        client.setsockopt(socket.SOL_SOCKET, traffic.SO_RCVBUFFORCE, 4096 * count)
        for first in range(0, count, at_once):
            for number in range(first, first + at_once):
                client.sendto(query_for(f"host{number}.example.org"), (server, 53))
            while len(waiting) < first + at_once:
                waiting.append(traffic.receive(upstream, f"query {len(waiting) + 1}"))
        assert len({query[2:] for query, _ in waiting}) == count, "queries were lost"
        for query, sender in waiting:
            upstream.sendto(answer_to(query, address), sender)
        for _ in waiting:
            assert traffic.receive(client, "an answer")[0].endswith(socket.inet_aton(address))


def wait_answer(place, name, wanted, **how):
    wait_until(lambda: (got := ask(place, name, **how)) == wanted or NotYet(str(got)), 60,
               f"{name} to be {wanted} for {place.name}")


def use_servers(node, *addresses):
    """Call own_resolv_conf() first."""
    node.run("tee", "/etc/resolv.conf", stdin="".join(f"nameserver {one}\n" for one in addresses))


def own_resolv_conf(node):
    node.run("sh", "-ec", """mkdir /run/over /run/spare
        mount -t overlay -o lowerdir=/etc,upperdir=/run/over,workdir=/run/spare x /etc
        rm -f /etc/resolv.conf""")


@contextlib.contextmanager
def outside_server(node, address, answers_all=False):
    """Becomes the host's server, on its port 53 as Pi-hole would."""
    with upstream_server(node, address, answers_all):
        use_servers(node, address)
        yield


@contextlib.contextmanager
def upstream_server(node, address, answers_all=False):
    """Gives the end of its own address for each name, except for those that begin with "silent" or
    "refused"."""
    def reply_to(query):
        if query[13:].startswith(b"silent") and not answers_all:
            return b""
        if query[13:].startswith(b"refused") and not answers_all:
            return query[:2] + b"\x81\x85" + query[4:]
        return answer_to(query, address)

    def serve():
        while over not in (ready := select.select([udp, tcp, over], [], [])[0]):
            if udp in ready:
                query, client = udp.recvfrom(512)
                udp.sendto(reply_to(query), client)
            if tcp in ready:
                connection = stack.enter_context(tcp.accept()[0])
                if reply := reply_to(connection.recv(512)[2:]):
                    connection.sendall(len(reply).to_bytes(2) + reply)
    with contextlib.ExitStack() as stack:
        udp, tcp = (stack.enter_context(traffic.new_socket(node, ":" in address, kind))
                    for kind in (socket.SOCK_DGRAM, socket.SOCK_STREAM))
        for sock in (udp, tcp):
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            sock.bind((address, 53))
        tcp.listen()
        over, goes_on = map(stack.enter_context, socket.socketpair())
        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        stack.callback(thread.join)
        stack.callback(goes_on.close)
        yield
