#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Times a number of bytes over TCP.

bulk.py serve PORT                 reads each connection to its end, and answers with the count
bulk.py send ADDRESS PORT BYTES    prints the seconds from before the first byte to the answer
"""

import socket
import sys
import time


def serve(port):
    server = socket.create_server(("", int(port)), family=socket.AF_INET6, dualstack_ipv6=True)
    print("listening", flush=True)
    while True:
        with server.accept()[0] as connection:
            count = sum(map(len, iter(lambda: connection.recv(1 << 20), b"")))
            connection.sendall(b"%d" % count)


def send(address, port, count):
    data, begun = bytes(int(count)), time.monotonic()
    with socket.create_connection((address, int(port))) as connection:
        connection.sendall(data)
        connection.shutdown(socket.SHUT_WR)
        if int(connection.recv(100)) != len(data):
            sys.exit("not all bytes arrived")
    print(time.monotonic() - begun)


if __name__ == "__main__":
    {"serve": serve, "send": send}[sys.argv[1]](*sys.argv[2:])
