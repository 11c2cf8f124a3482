#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""One end of a connection that sends at its own pace and echoes nothing, so that each direction
can be judged alone.

beats.py listen|dial tcp|udp ADDRESS PORT RATE     RATE messages a second; 0: it only receives

It prints "ready" when it listens or is connected. Each line of stdin gets a line of JSON: messages
sent, bytes heard, and when the last came (CLOCK_MONOTONIC).
"""

import contextlib
import json
import socket
import sys
import threading
import time

STATE = {"sent": 0, "heard": 0, "heard_at": 0.0}


def note(data):
    STATE["heard"] += len(data)
    STATE["heard_at"] = time.monotonic()


def connect(listens, kind, where):
    sock = socket.socket(socket.AF_INET, kind)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    if not listens:
        sock.connect(where)
        print("ready", flush=True)
        return sock
    sock.bind(where)
    if kind == socket.SOCK_STREAM:
        sock.listen()
    print("ready", flush=True)
    if kind == socket.SOCK_STREAM:
        return sock.accept()[0]
    data, sender = sock.recvfrom(2048)
    note(data)
    sock.connect(sender)
    return sock


def send(sock, rate):
    while True:
        STATE["sent"] += 1
        with contextlib.suppress(OSError):
            sock.send(b"beat", socket.MSG_DONTWAIT)
        time.sleep(1 / rate)  # weft-tidy: the pace of a sender


def run(role, protocol, address, port, rate):
    kind = socket.SOCK_STREAM if protocol == "tcp" else socket.SOCK_DGRAM
    sock = connect(role == "listen", kind, (address, int(port)))
    if int(rate):
        threading.Thread(target=send, args=(sock, int(rate)), daemon=True).start()
    while True:
        with contextlib.suppress(OSError):  # an ICMP error, or a reset: the next call sees the end
            if not (data := sock.recv(65536)):
                return
            note(data)


if __name__ == "__main__":
    threading.Thread(target=run, args=sys.argv[1:], daemon=True).start()
    for _ in sys.stdin:
        print(json.dumps(STATE), flush=True)
