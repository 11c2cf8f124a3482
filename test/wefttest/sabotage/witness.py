# SPDX-License-Identifier: Apache-2.0
"""Keeps trying what a user was promised, with ordinary sockets. It knows nothing of Weft."""

import contextlib
import dataclasses
import enum
import selectors
import socket
import threading
import time

from wefttest import names, traffic

PAUSE_S, PATIENCE_S = 2, 2.5  # which lets TCP repeat its first packet
PAGE = bytes(3000)


class Promise(enum.Enum):
    INSIDE_NAME = "a container resolves another's name"
    OUTSIDE_NAME = "a container resolves an outside name"
    NEIGHBOUR = "a container reaches one on its node"
    CONTAINER = "a container reaches one on another node"
    ROUTE = "a container reaches a route's LAN"
    EXIT = "a container goes out by its exit"
    PORT = "a visitor gets an answer from a published port"


@dataclasses.dataclass
class Habit:
    """One thing that one place keeps doing. `nodes` are the machines on its way."""
    promise: Promise
    source: object
    nodes: tuple
    target: str  # a name or an address
    port: int = 53
    wanted: str = ""  # the name's address, or the beginning of the server's answer
    worked_at: float = 0
    failed_at: float = 0

    def __str__(self):
        return f"{self.promise.name} {self.source.name} -> {self.target}"

    def resolves(self):
        with traffic.udp_socket(self.source, names.GATEWAY) as sock:
            sock.settimeout(PATIENCE_S)
            sock.connect((names.GATEWAY, 53))
            sock.send(names.query_for(self.target))
            return sock.recv(512).endswith(socket.inet_aton(self.wanted))

    def fetches(self):
        with traffic.new_socket(self.source, False, socket.SOCK_STREAM) as sock:
            sock.settimeout(PATIENCE_S)
            sock.connect((self.target, self.port))
            sock.sendall(b"GET /\n")
            with sock.makefile("rb") as answer:
                return answer.readline().decode().startswith(self.wanted) and answer.read() == PAGE

    def try_once(self):
        begun = time.monotonic()
        with contextlib.suppress(OSError):
            if self.resolves() if self.port == 53 else self.fetches():
                self.worked_at = begun
                return
        self.failed_at = begun


class Witness(contextlib.ExitStack):
    def __init__(self):
        super().__init__()
        self.habits, self.ends = [], threading.Event()

    def start(self, work, *arguments):
        thread = threading.Thread(target=work, args=arguments, daemon=True)
        thread.start()
        self.callback(thread.join)
        self.callback(self.ends.set)

    def serve(self, place, port):
        """Answers a request with the place's name, the client's address and a page."""
        def answer(selector):
            while not self.ends.is_set():
                for key, _ in selector.select(0.5):
                    if key.fileobj is server:
                        client, (address, _) = server.accept()
                        selector.register(client, selectors.EVENT_READ, address)
                        continue
                    selector.unregister(key.fileobj)
                    with key.fileobj as client, contextlib.suppress(OSError):
                        client.recv(64)
                        client.sendall(f"{place.name} {key.data}\n".encode() + PAGE)
            for key in selector.get_map().values():
                key.fileobj.close()
        server = traffic.listen(place, False, "tcp", port)
        selector = self.enter_context(selectors.DefaultSelector())
        selector.register(server, selectors.EVENT_READ)
        self.start(answer, selector)

    def keep_trying(self, habit):
        def repeat():
            habit.try_once()
            while not self.ends.wait(PAUSE_S):
                habit.try_once()
        self.habits.append(habit)
        self.start(repeat)

    def has_tried_all(self, since):
        return all(max(habit.worked_at, habit.failed_at) > since for habit in self.habits)

    def failed(self, since):
        return [habit for habit in self.habits if habit.failed_at > since]

    def failing(self, since):
        """The names of the habits whose last try has failed, or came before that time."""
        return [str(habit) for habit in self.habits
                if habit.worked_at < max(habit.failed_at, since)]

    def broken(self, since):
        """The habits that have failed at each try."""
        return [habit for habit in self.failed(since) if habit.worked_at < since]
