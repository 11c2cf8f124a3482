# SPDX-License-Identifier: Apache-2.0
"""Short downloads between pods, by sockets of this process: a program in each pod would cost much
more."""

import contextlib
import socket
import threading
import time

from wefttest.traffic import inside

PORT, BYTES, LIMIT_S = 8080, 50_000, 2


def sockets_in(place, count, kind=socket.SOCK_STREAM):
    with inside(place):
        return [socket.socket(socket.AF_INET, kind) for _ in range(count)]


@contextlib.contextmanager
def serving(pod):
    def serve():
        while not has_ended.is_set():
            with contextlib.suppress(OSError), listener.accept()[0] as sock:
                sock.sendall(bytes(BYTES))

    has_ended = threading.Event()
    with sockets_in(pod, 1)[0] as listener:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4 * BYTES)
        listener.bind(("", PORT))
        listener.listen()
        threading.Thread(target=serve, daemon=True).start()
        try:
            yield
        finally:
            has_ended.set()
            listener.shutdown(socket.SHUT_RDWR)  # wakes accept()


def downloads(sock, address):
    """Whether all bytes come in time. It closes the socket."""
    until, left = time.monotonic() + LIMIT_S, BYTES
    with contextlib.suppress(OSError), sock:
        sock.settimeout(LIMIT_S)
        sock.connect((address, PORT))
        while left and time.monotonic() < until and (data := sock.recv(left)):
            left -= len(data)
    return left == 0
