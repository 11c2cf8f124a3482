#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A host that reaches an agent's port and means harm.

stranger.py say ADDRESS HEX [open]    send this, close our side unless `open`, and print in hex all
                                      that comes until the agent hangs up
stranger.py flip ADDRESS AT           relay the next connection to our port there, with one bit
                                      changed in byte AT; ends when one side hangs up
stranger.py flood ADDRESS SOURCE...   1,000 silent connections a second until stdin ends
"""

import collections
import contextlib
import itertools
import select
import socket
import struct
import sys
import time

PORT = 6785
HELD = 900  # more than an agent has places, fewer than a process may open


def say(address, data, stay_open=""):
    heard = b""
    with socket.create_connection((address, PORT)) as sock, contextlib.suppress(OSError):
        heard += sock.recv(65536)
        sock.sendall(bytes.fromhex(data))
        if not stay_open:
            sock.shutdown(socket.SHUT_WR)
        while more := sock.recv(65536):
            heard += more
    print(heard.hex())


def flip(address, at):
    with socket.create_server(("", PORT)) as server:
        print("ready", flush=True)
        dialler, _ = server.accept()
    listener, at = socket.create_connection((address, PORT)), int(at)
    with contextlib.suppress(ConnectionError):
        while True:
            source = select.select([dialler, listener], [], [])[0][0]
            data = bytearray(source.recv(65536))
            if not data:
                return
            if source is dialler:
                if 0 <= at < len(data):
                    data[at] ^= 1
                at -= len(data)
            (listener if source is dialler else dialler).sendall(data)


def flood(address, *sources):
    held, begun = collections.deque(), time.monotonic()
    for number, source in enumerate(itertools.cycle(sources)):
        if select.select([0], [], [], max(0, begun + number / 1000 - time.monotonic()))[0]:
            print(round(number / (time.monotonic() - begun)), flush=True)
            return
        sock = socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        sock.bind((source, 0))
        sock.connect_ex((address, PORT))
        held.append(sock)
        if len(held) > HELD:
            held.popleft().close()


if __name__ == "__main__":
    {"say": say, "flip": flip, "flood": flood}[sys.argv[1]](*sys.argv[2:])
