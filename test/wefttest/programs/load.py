#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""HTTP requests, each on a new connection, and none repeated.

load.py serve NAME PORT     answers with NAME, and blanks for some full packets
load.py ask ADDRESS PORT    until stdin ends. Each line of stdin gets a line of JSON, between two
                            requests: the answers by server, and the failures, since the last one
"""

import collections
import json
import os
import select
import socket
import sys

PAUSE_S = 0.03
TIMEOUT_S = 20


def serve(name, port):
    with socket.create_server(("0.0.0.0", port), backlog=64) as server:
        print("ready", flush=True)
        while True:
            with server.accept()[0] as client:
                try:
                    client.settimeout(TIMEOUT_S)
                    client.recv(999)
                    client.sendall(f"HTTP/1.0 200 OK\r\n\r\n{name:4000}".encode())
                except OSError:
                    pass  # the client counts it


def request(address, port):
    with socket.create_connection((address, port), TIMEOUT_S) as sock:
        sock.sendall(b"GET /hostname HTTP/1.0\r\n\r\n")
        return sock.makefile("rb").read().partition(b"\r\n\r\n")[2].split()[0].decode()


def ask(address, port):
    answers, failures = collections.Counter(), []
    while True:
        try:
            answers[request(address, port)] += 1
        except (OSError, IndexError) as error:
            failures.append(repr(error))
        if select.select([0], [], [], PAUSE_S)[0]:
            if not os.read(0, 1):
                return
            print(json.dumps({"answers": answers, "failures": failures}), flush=True)
            answers, failures = collections.Counter(), []


if __name__ == "__main__":
    {"serve": serve, "ask": ask}[sys.argv[1]](sys.argv[2], int(sys.argv[3]))
