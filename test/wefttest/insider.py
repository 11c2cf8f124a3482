# SPDX-License-Identifier: Apache-2.0
"""Somebody on the path between nodes who has their keys, and so can read and change what they
say."""

import concurrent.futures
import contextlib
import os
import select
import socket
import struct

from wefttest import keys, traffic
from wefttest.agent import WEFTD_UID
from wefttest.layout import SOCKET
from wefttest.programs import noise
from wefttest.traffic import WAIT_S

PEER_PORT = 6785
SO_ORIGINAL_DST = 80
# The connections that the agent opens lead to us, and it accepts no others.
DETOUR = """table ip insider {{
    chain dialled {{ type nat hook output priority -100
                     meta skuid {uid} tcp dport {port} redirect to :{to}; }}
    chain accepted {{ type filter hook input priority 0; tcp dport {port} reject with tcp reset; }}
}}"""


def secret_key_of(node):
    return (node.state_directory / "identity").read_bytes()[8:40]


def listen(place, address, port=0):
    with traffic.inside(place):
        return socket.create_server((address, port))


def dial(place, address, port):
    with traffic.inside(place):
        return socket.create_connection((address, port), WAIT_S)


def relay_frames(node, accepted, psk, secret_keys, over):
    """Returns (address, frames) for each side of one connection."""
    address = socket.inet_ntoa(*struct.unpack(
        "4x4s8x", accepted.getsockopt(socket.SOL_IP, SO_ORIGINAL_DST, 16)))
    said = [], []
    accepted.settimeout(WAIT_S)
    with contextlib.suppress(OSError), accepted, dial(node, address, PEER_PORT) as dialled:
        links = (noise.Link(accepted, False, psk, secret_keys[address]),
                 noise.Link(dialled, True, psk, secret_keys[node.address]))
        while over not in (ready := select.select([accepted, dialled, over], [], [])[0]):
            side = ready[0] is dialled
            said[side].append(links[side].receive_frame())
            links[not side].sock.sendall(links[not side].seal(said[side][-1]))
    return [pair for pair in zip((node.address, address), said) if pair[1]]


@contextlib.contextmanager
def overhearing(node, others, key):
    """Start the node's agent inside the block. Yields a list that afterwards has (address, frames)
    for each side of each of its connections. `key` is a line of the cluster's secret."""
    def serve():
        while over not in select.select([listener, over], [], [])[0]:
            relays.append(threads.submit(relay_frames, node, listener.accept()[0],
                                         noise.psk_of(key), secret_keys, over))
    secret_keys = {one.address: secret_key_of(one) for one in (node, *others)}
    heard, relays, (over, goes_on) = [], [], socket.socketpair()
    with over, listen(node, "127.0.0.1") as listener, \
            concurrent.futures.ThreadPoolExecutor(2 * len(secret_keys)) as threads, goes_on:
        node.nft(DETOUR.format(uid=WEFTD_UID, port=PEER_PORT, to=listener.getsockname()[1]))
        server = threads.submit(serve)
        yield heard
        node.nft("delete table ip insider")
    server.result()
    heard += [side for relay in relays for side in relay.result()]


@contextlib.contextmanager
def editing_offer(place, address, member, port, token, edit):
    """Passes one `weftctl join` from `address` on to `member`, and lets `edit` change the member's
    offer. That needs only the token's public key, which every member can read in the ledger."""
    def relay():
        with listener.accept()[0] as joiner, dial(place, member.address, port) as server:
            joiner.settimeout(WAIT_S)
            joiner.sendall(preamble := noise.receive(server, noise.PREAMBLE))
            near, far = (noise.Handshake(is_initiator, psk, os.urandom(noise.KEY), preamble)
                         for is_initiator in (False, True))
            head = noise.receive(joiner, 12)  # The request is sent in one piece.
            server.sendall(head + far.write(near.read(joiner.recv(4096))))
            with server.makefile("rb") as answer:
                joiner.sendall(near.write(edit(far.read(answer.read()))))
    psk, _ = keys.ticket_for(b"", token)
    with listen(place, address, port) as listener, \
            concurrent.futures.ThreadPoolExecutor() as threads:
        listener.settimeout(WAIT_S)
        relayed = threads.submit(relay)
        yield
        relayed.result()


@contextlib.contextmanager
def editing_answers(node, path, true, false):
    """Offers the agent's local socket at `path`, and replaces bytes in its answers."""
    def serve():
        others, agents = {}, set()
        while over not in (ready := select.select([listener, over, *others], [], [])[0]):
            if ready[0] is listener:
                client, agent = listener.accept()[0], socket.socket(socket.AF_UNIX)
                agent.connect(node.root(SOCKET))
                others |= {client: agent, agent: client}
                agents.add(agent)
            elif data := ready[0].recv(1 << 20):
                edits.append(ready[0] in agents and true in data)
                others[ready[0]].sendall(data.replace(true, false) if edits[-1] else data)
            else:
                others.pop(others[ready[0]]).close()
                others.pop(ready[0]).close()
        for sock in others:
            sock.close()
    assert len(true) == len(false)
    edits, (over, goes_on) = [], socket.socketpair()
    with over, socket.create_server(node.root(path), family=socket.AF_UNIX) as listener, \
            concurrent.futures.ThreadPoolExecutor() as threads, goes_on:
        server = threads.submit(serve)
        yield
    server.result()
    assert any(edits), "the agent has never said it"
