# SPDX-License-Identifier: Apache-2.0
"""Leads a free port of this host's 127.0.0.1 to an agent's HTTP port inside a node, as `kubectl
port-forward` does. It lasts as long as this process."""

import select
import socket
import threading

from wefttest import RigError, web
from wefttest.owned import interrupts_blocked

SILENCE_S = 10


def relay(outer, node):
    try:
        with outer, web.connect(node) as inner:
            while ready := select.select([outer, inner], [], [], SILENCE_S)[0]:
                if not (data := ready[0].recv(65536)):
                    return
                (inner if ready[0] is outer else outer).sendall(data)
    except (OSError, RigError):
        pass  # the agent or the browser is gone, and the other one sees the connection close


def serve(listener, node):
    while True:
        threading.Thread(target=relay, args=(listener.accept()[0], node), daemon=True).start()


def open_to(node):
    """Returns the page's address. Not port 6786: a real agent on this host may want that."""
    listener = socket.create_server(("127.0.0.1", 0))
    with interrupts_blocked():  # the threads inherit this, so Ctrl-C wakes the main one
        threading.Thread(target=serve, args=(listener, node), daemon=True).start()
    return f"http://127.0.0.1:{listener.getsockname()[1]}/"
