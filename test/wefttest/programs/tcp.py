#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Finds out which server answers, and which client address it sees.

tcp.py serve NAME PORT...         to everybody who connects: a JSON line with NAME and the
                                  client's address, then what it sends, until it has sent all
tcp.py ask ADDRESS PORT [BYTES [SOURCE [PORT]]]
                                  connect, send BYTES bytes, print that line with "echoed" added
tcp.py repeat ADDRESS PORT        one connection after another until stdin ends; prints "ready",
                                  then how many there were. The first failure ends it
tcp.py knock ADDRESS,PORT,OTHER...
                                  which of these ports give any answer, as JSON. OTHER goes the same
                                  way and must answer: what was asked before it would have by then
"""

import json
import os
import select
import selectors
import socket
import sys

TIMEOUT_S = 10


def serve(name, ports):
    selector = selectors.DefaultSelector()
    for port in ports:
        for listener in listeners(port):
            selector.register(listener, selectors.EVENT_READ)
    print("ready", flush=True)
    while True:
        for key, _ in selector.select():
            try:
                answer(name, key.fileobj)
            except OSError:
                pass  # the client is gone or slow; the next one waits


def listeners(port):
    """One a family, so that clients are named as they are and not mapped."""
    yield socket.create_server(("0.0.0.0", port), backlog=64)
    if socket.has_dualstack_ipv6():
        yield socket.create_server(("::", port), family=socket.AF_INET6, backlog=64)


def answer(name, listener):
    sock, client = listener.accept()
    with sock:
        sock.settimeout(TIMEOUT_S)
        sock.sendall(json.dumps({"name": name, "client": client[0]}).encode() + b"\n")
        while data := sock.recv(65536):
            sock.sendall(data)


def talk(address, port, length=0, source="", source_port=0):
    own = (source, int(source_port)) if source else None
    with socket.create_connection((address, port), TIMEOUT_S, own) as sock:
        sock.settimeout(TIMEOUT_S)
        stream = sock.makefile("rb")
        said = json.loads(stream.readline())
        echoed, chunk = 0, bytes(16384)
        while echoed < length:
            part = chunk[:length - echoed]
            sock.sendall(part)
            echoed += len(stream.read(len(part)))
        said["echoed"] = echoed
    return said


def repeat(address, port):
    count = 0
    while not select.select([0], [], [], 0.005)[0]:
        if talk(address, port, 100)["echoed"] != 100:
            sys.exit("a connection was cut")
        count += 1
        if count == 1:
            print("ready", flush=True)
    print(count)


def knock(dials):
    os.sched_setaffinity(0, list(os.sched_getaffinity(0))[:1])  # one queue: nothing overtakes
    answered = []
    for dial in dials:
        address, port, other = dial.split(",")
        with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET) as sock:
            sock.setblocking(False)
            sock.connect_ex((address, int(port)))
            socket.create_connection((address, int(other)), TIMEOUT_S).close()
            if select.select([], [sock], [], 0)[1]:
                answered.append(f"{address},{port}")
    print(json.dumps(answered))


def main(argv):
    if argv[0] == "knock":
        return knock(argv[1:])
    if argv[0] == "serve":
        serve(argv[1], [int(port) for port in argv[2:]])
    if argv[0] == "repeat":
        return repeat(argv[1], int(argv[2]))
    print(json.dumps(talk(argv[1], int(argv[2]), *map(int, argv[3:4]), *argv[4:])))


if __name__ == "__main__":
    main(sys.argv[1:])
