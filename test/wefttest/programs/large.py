#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Large packets, from sockets as programs make them: with path MTU discovery.

large.py serve PORT                  echoes datagrams, and all that a connection sends
large.py udp ADDRESS PORT SIZE...    a datagram of each size, again until its echo comes
large.py tcp ADDRESS PORT BYTES      sends so much and gets so much; prints the segment size
"""

import socket
import sys
import threading

TIMEOUT_S = 30
AGAIN_S = 0.2  # a datagram that the path cannot carry is lost once, in each direction


def echo_datagrams(sock):
    while True:
        sock.sendto(*sock.recvfrom(65536))


def serve(port):
    datagrams = socket.socket(type=socket.SOCK_DGRAM)
    datagrams.bind(("", port))
    threading.Thread(target=echo_datagrams, args=(datagrams,), daemon=True).start()
    listener = socket.create_server(("", port))
    print("ready", flush=True)
    while True:
        with listener.accept()[0] as sock:
            sock.sendall(sock.makefile("rb").read())


def udp(target, sizes):
    sock = socket.socket(type=socket.SOCK_DGRAM)
    sock.settimeout(AGAIN_S)
    for size in sizes:
        for _ in range(int(TIMEOUT_S / AGAIN_S)):
            sock.sendto(bytes(size), target)
            try:
                while len(sock.recv(65536)) != size:
                    pass
                break
            except TimeoutError:
                pass
        else:
            sys.exit(f"no echo of a datagram with {size} bytes")


def tcp(target, length):
    with socket.create_connection(target, TIMEOUT_S) as sock:
        print(sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG))
        sock.sendall(bytes(length))
        sock.shutdown(socket.SHUT_WR)
        if len(sock.makefile("rb").read()) != length:
            sys.exit("the echo is cut short")


def main(verb, *words):
    if verb == "serve":
        serve(int(words[0]))
    elif verb == "udp":
        udp((words[0], int(words[1])), map(int, words[2:]))
    else:
        tcp((words[0], int(words[1])), int(words[2]))


if __name__ == "__main__":
    main(*sys.argv[1:])
