#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Keeps connections busy, and echoes those of others. One process serves a pod for a whole test:
in a virtual machine without hardware help, Python takes a second to start.

flows.py PORT     each line of stdin is an order, and gets a line of JSON: for each connection how
                  many messages were echoed

  open NAME tcp|udp ADDRESS    a message every 40 ms from now on
  pause, resume                of all connections
  close NAME                   TCP waits for the other end's FIN
  tell                         nothing
"""

import json
import socket
import sys
import threading
import time

TICK_S = 0.04
SIZES = {socket.SOCK_STREAM: 8000, socket.SOCK_DGRAM: 100}


def background(work, *arguments):
    thread = threading.Thread(target=work, args=arguments, daemon=True)
    thread.start()
    return thread


class Server:
    def __init__(self, port):
        background(self.accept, socket.create_server(("::", port), family=socket.AF_INET6,
                                                     dualstack_ipv6=True))
        udp = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
        udp.bind(("::", port))
        background(self.echo_datagrams, udp)

    def accept(self, listener):
        while True:
            background(self.echo_stream, listener.accept()[0])

    def echo_stream(self, sock):
        with sock:
            while data := sock.recv(65536):
                sock.sendall(data)

    def echo_datagrams(self, sock):
        while True:
            data, sender = sock.recvfrom(2048)
            sock.sendto(data, sender)


class Flow:
    def __init__(self, protocol, address, port):
        self.sock = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET,
                                  socket.SOCK_STREAM if protocol == "tcp" else socket.SOCK_DGRAM)
        self.sock.connect((address, port))
        self.size = SIZES[self.sock.type]
        self.bytes_echoed = 0
        self.receiver = background(self.receive)

    def send(self):
        try:
            self.sock.send(bytes(self.size), socket.MSG_DONTWAIT)
        except OSError:
            pass  # counts as lost

    def receive(self):
        while True:
            try:
                if not (data := self.sock.recv(65536)):
                    return
                self.bytes_echoed += len(data)
            except OSError:
                pass  # an ICMP error, or a reset: the next call sees the end

    def close(self):
        try:
            self.sock.shutdown(socket.SHUT_WR if self.sock.type == socket.SOCK_STREAM else
                               socket.SHUT_RDWR)
        except OSError:
            pass  # it was reset
        finally:
            self.receiver.join()
            self.sock.close()


def keep_busy(flows, busy, lock):
    while busy.wait():
        with lock:
            for flow in flows.values() if busy.is_set() else ():
                flow.send()
        time.sleep(TICK_S)  # weft-tidy: the pace of a sender


def main(port):
    Server(port)
    flows, busy, lock = {}, threading.Event(), threading.Lock()
    busy.set()
    background(keep_busy, flows, busy, lock)
    for verb, *words in map(str.split, sys.stdin):
        with lock:
            if verb == "open":
                flows[words[0]] = Flow(*words[1:], port)
            elif verb == "close":
                flows.pop(words[0]).close()
            elif verb in ("pause", "resume"):
                busy.clear() if verb == "pause" else busy.set()
            counts = {name: flow.bytes_echoed // flow.size for name, flow in flows.items()}
        print(json.dumps(counts), flush=True)


if __name__ == "__main__":
    main(int(sys.argv[1]))
