# SPDX-License-Identifier: Apache-2.0
"""An HTTP client inside a node or another place. By default it asks the agent there."""

import contextlib
import http.client
import socket

from wefttest.traffic import new_socket

PORT = 6786
WAIT_S = 30


def connect(place, address="127.0.0.1", port=PORT, receive_buffer=None):
    sock = new_socket(place, ":" in address, socket.SOCK_STREAM)
    try:
        if receive_buffer:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer)
        sock.settimeout(WAIT_S)
        sock.connect((address, port))
    except OSError:
        sock.close()
        raise
    return sock


def get(place, path, address="127.0.0.1", port=PORT, **headers):
    """Returns the response, with its `body` read. The default Host is that of a forwarded port."""
    with contextlib.closing(http.client.HTTPConnection("localhost", 8080)) as client:
        client.sock = connect(place, address, port)
        client.request("GET", path, headers={k.replace("_", "-"): v for k, v in headers.items()})
        response = client.getresponse()
        response.body = response.read()
        return response
