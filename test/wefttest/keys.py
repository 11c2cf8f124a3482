# SPDX-License-Identifier: Apache-2.0
"""Writes a node's key and its ticket (agent/wire/peer/peer.h), so that a test can start agents in
any order and with any flags. The result is that of `weftctl init` and `join`, which Host.enrol()
uses instead: the first node is the manager, and the others join by a token."""

import ctypes.util
import functools
import hashlib
import os
from pathlib import Path

CLUSTER = slice(48, 64)
TOKEN = "0" * 64  # test/bench/stage.c has it too


def crc32c(data):
    crc = 0xffffffff
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82f63b78 * (crc & 1)
    return crc ^ 0xffffffff


def field(number, data):
    """A short field of bytes in protobuf's encoding."""
    return bytes([number << 3 | 2, len(data)]) + data


@functools.cache
def libsodium():
    return ctypes.CDLL(ctypes.util.find_library("sodium"))


def ticket_for(uid, token=TOKEN):
    """Returns the token's public key, and its signature for this uid."""
    signer, signer_secret, signature = map(ctypes.create_string_buffer, (32, 64, 64))
    libsodium().crypto_sign_seed_keypair(
        signer, signer_secret, hashlib.blake2b(bytes.fromhex(token[:32]), digest_size=32).digest())
    statement = b"weft ticket 1" + bytes(16) + uid
    libsodium().crypto_sign_detached(signature, None, statement,
                                     ctypes.c_ulonglong(len(statement)), signer_secret)
    return signer.raw, signature.raw


def admission_of(secret_key, token, makes_managers):
    """The message Admission of peer.proto."""
    public = ctypes.create_string_buffer(32)
    libsodium().crypto_scalarmult_base(public, secret_key)
    signer, signature = ticket_for(hashlib.blake2b(public.raw, digest_size=16).digest(), token)
    return (field(3, field(1, signer) + field(2, signature)) +
            field(6, field(1, signer) + b"\x30\1" * makes_managers))


def write_private(path, content):
    path.parent.mkdir(0o700, parents=True, exist_ok=True)
    path.touch(0o600)
    path.write_bytes(content)


def give_ticket(state, token, makes_managers=False):
    """The agent reads it at its next start."""
    secret_key = Path(state, "identity").read_bytes()[8:40]
    write_private(Path(state, "admission"), admission_of(secret_key, token, makes_managers))


def provide(state, creates=False, token=TOKEN, makes_managers=False):
    """Unless that directory has a key."""
    path = Path(state, "identity")
    if not path.exists():
        body = b"weft-id\1" + os.urandom(32) + bytes(32) + bytes([creates])
        write_private(path, body + crc32c(body).to_bytes(4, "big"))
        give_ticket(state, token, makes_managers)


def has_cluster(state):
    path = Path(state, "identity")
    return path.exists() and any(path.read_bytes()[CLUSTER])
