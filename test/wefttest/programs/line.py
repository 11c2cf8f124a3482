# SPDX-License-Identifier: Apache-2.0
"""line.py PORT PORT DELAY JITTER LOSS: a poor cable between two ports, for kernels without netem.

Each frame takes DELAY seconds and up to JITTER more, and is lost with the chance LOSS. Frames keep
their order, as they do in a queue."""

import collections
import random
import select
import socket
import sys
import time

ALL_PROTOCOLS, SOL_PACKET, VNET_HEADER, IGNORE_OUTGOING, RCVBUFFORCE = 3, 263, 15, 23, 33


def open_port(name):
    port = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
    port.setsockopt(SOL_PACKET, VNET_HEADER, 1)  # these ten bytes keep a frame's offloads
    port.setsockopt(SOL_PACKET, IGNORE_OUTGOING, 1)
    port.setsockopt(socket.SOL_SOCKET, RCVBUFFORCE, 16 << 20)
    port.bind((name, ALL_PROTOCOLS))
    return port


near, far = map(open_port, sys.argv[1:3])
delay, jitter, loss = map(float, sys.argv[3:])
queues, other = {near: collections.deque(), far: collections.deque()}, {near: far, far: near}
print("ready", flush=True)
while True:
    dues = [queue[0][0] - time.monotonic() for queue in queues.values() if queue]
    for port in select.select([near, far], [], [], max(0, min(dues)) if dues else None)[0]:
        frame = port.recv(1 << 17)
        if random.random() >= loss:
            queues[other[port]].append((time.monotonic() + delay + random.random() * jitter, frame))
    for port, queue in queues.items():
        while queue and queue[0][0] <= time.monotonic():
            port.send(queue.popleft()[1])
