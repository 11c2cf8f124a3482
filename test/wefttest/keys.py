# SPDX-License-Identifier: Apache-2.0
"""Writes a node's key (agent/wire/peer/peer.h), so that a test can start agents in any order
and with any flags. member/test_join.py uses `weftctl init` and `join` instead."""

import os
from pathlib import Path

CLUSTER = slice(48, 64)


def crc32c(data):
    crc = 0xffffffff
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82f63b78 * (crc & 1)
    return crc ^ 0xffffffff


def new_key(creates=False):
    body = b"weft-id\1" + os.urandom(32) + bytes(32) + bytes([creates])
    return body + crc32c(body).to_bytes(4, "big")


def provide(state, creates=False):
    """Unless that directory has a key."""
    path = Path(state, "identity")
    if not path.exists():
        path.parent.mkdir(0o700, parents=True, exist_ok=True)
        path.touch(0o600)
        path.write_bytes(new_key(creates))


def has_cluster(state):
    path = Path(state, "identity")
    return path.exists() and any(path.read_bytes()[CLUSTER])
