# SPDX-License-Identifier: Apache-2.0
"""What the tests of hostPorts share: sockets of this process in pods, nodes and outside."""

import contextlib
import select
import socket

from wefttest import Deadline, NotYet, traffic, wait_until
from wefttest.pod import CONFIG

WAIT_S = 20


def port(number, pod_port=80, protocol="tcp", host_ip=""):
    """With containerd's keys."""
    return {"HostPort": number, "ContainerPort": pod_port, "Protocol": protocol, "HostIP": host_ip}


def config(*ports):
    return {**CONFIG, "runtimeConfig": {"portMappings": ports}}


def must_refuse(pod, asked, code, words):
    status, error = pod.cni("ADD", asked)
    assert status and error["code"] == code and words in error["msg"], f"not '{words}': {error}"


def arrival(place, address, number, servers, data=b"x"):
    """Connects by TCP, and sends the data both ways. Returns the server of `servers` that was
    reached and the source that it saw; or NotYet."""
    with traffic.new_socket(place, ":" in address, socket.SOCK_STREAM) as client:
        client.settimeout(WAIT_S)
        try:
            client.connect((address, number))
        except OSError as error:
            return NotYet(f"{place.name} -> {address} port {number}: {error}")
        ready = select.select(servers, [], [], WAIT_S)[0]
        assert ready, f"{place.name} -> {address} port {number} ends at another server"
        accepted, source = ready[0].accept()
        with accepted:
            accepted.settimeout(WAIT_S)
            for sender, receiver in ((client, accepted), (accepted, client)) * 3:
                sender.sendall(data)
                assert receiver.recv(len(data)) == data, "the data"
        return ready[0], source[0]


def must_reach(place, address, number, server, source=None):
    found = arrival(place, address, number, [server])
    assert found, found
    assert source in (None, found[1]), f"{place.name} -> {address} came from {found[1]}"


def wait_reach(place, address, number, server):
    wait_until(lambda: arrival(place, address, number, [server]), WAIT_S, f"port {number}")


def is_closed(place, address, number):
    """The node itself refuses the connection."""
    with traffic.new_socket(place, ":" in address, socket.SOCK_STREAM) as client:
        client.settimeout(3)
        try:
            client.connect((address, number))
        except OSError as error:
            return isinstance(error, ConnectionRefusedError) or NotYet(str(error))
    return NotYet("it is open")


def wait_closed(place, address, number):
    wait_until(lambda: is_closed(place, address, number), WAIT_S,
               f"{address} to refuse port {number}")


def receive(sock, what):
    assert Deadline(WAIT_S).wait_readable(sock.fileno()), f"{what} did not come"
    return sock.recvfrom(2048)


def wait_datagram(client, target, server):
    """The client sends from one port until the server hears it."""
    def heard():
        client.sendto(b"x", target)
        with contextlib.suppress(BlockingIOError):
            return server.recvfrom(16)[1]
        return NotYet("nothing came")
    return wait_until(heard, WAIT_S, f"a datagram to {target}")


def shown(node, pod):
    return next(p["host_ports"] for p in node.agent.status("pods")["pods"]
                if p["container_id"] == pod.container_id)
