# SPDX-License-Identifier: Apache-2.0
"""The handshake and the encrypted frames of agents (protocol.md 2.3), for tests that speak to an
agent with its cluster's secret. Both frames.py and the tests import this module."""

import ctypes.util
import hashlib
import hmac
import os
import struct

SODIUM = ctypes.CDLL(ctypes.util.find_library("sodium"))
SODIUM.sodium_init()
SUITE = b"Noise_XXpsk0_25519_ChaChaPoly_BLAKE2b"
PATTERN = (("psk", "e"), ("e", "ee", "s", "es"), ("s", "se"))
MESSAGE_LENGTHS = (48, 96, 64)  # without a payload
PREAMBLE, KEY, TAG, SEAL, STREAM_STATE = 96, 32, 16, 17, 52
LENGTH = struct.Struct("!I")


def sized(data):
    return data, ctypes.c_ulonglong(len(data))


def public_key(secret):
    public = ctypes.create_string_buffer(KEY)
    SODIUM.crypto_scalarmult_base(public, secret)
    return public.raw


def uid_of(secret):
    return hashlib.blake2b(public_key(secret), digest_size=16).digest()


def psk_of(line):
    """For a line of the cluster's secret."""
    return hashlib.blake2b(bytes.fromhex(line), digest_size=KEY).digest()


class Handshake:
    def __init__(self, is_initiator, psk, secret, prologue):
        self.is_initiator, self.psk, self.n_messages = is_initiator, psk, 0
        self.own, self.theirs = {"s": secret, "e": os.urandom(KEY)}, {}
        self.hash = self.chain = SUITE.ljust(64, b"\0")
        self.key, self.nonce = None, 0
        self.mix_hash(prologue)

    def derive(self, material):
        key, outputs = hmac.digest(self.chain, material, "blake2b"), [b""]
        for number in (1, 2, 3):
            outputs.append(hmac.digest(key, outputs[-1] + bytes([number]), "blake2b"))
        return outputs[1:]

    def mix_hash(self, data):
        self.hash = hashlib.blake2b(self.hash + data).digest()

    def mix_key(self, material, and_hash=False):
        self.chain, second, third = self.derive(material)
        if and_hash:
            self.mix_hash(second)
        self.key, self.nonce = (third if and_hash else second)[:KEY], 0

    def mix_secret(self, token):
        if token == "psk":
            self.mix_key(self.psk, and_hash=True)
            return
        own, theirs = token if self.is_initiator else token[::-1]
        shared = ctypes.create_string_buffer(KEY)
        assert SODIUM.crypto_scalarmult(shared, self.own[own], self.theirs[theirs]) == 0
        self.mix_key(shared.raw)

    def next_nonce(self):
        self.nonce += 1
        return struct.pack("<IQ", 0, self.nonce - 1)

    def encrypt(self, plain):
        sealed = ctypes.create_string_buffer(len(plain) + TAG)
        SODIUM.crypto_aead_chacha20poly1305_ietf_encrypt(
            sealed, None, *sized(plain), *sized(self.hash), None, self.next_nonce(), self.key)
        self.mix_hash(sealed.raw)
        return sealed.raw

    def decrypt(self, sealed):
        plain = ctypes.create_string_buffer(len(sealed) - TAG)
        assert SODIUM.crypto_aead_chacha20poly1305_ietf_decrypt(
            plain, None, None, *sized(sealed), *sized(self.hash), self.next_nonce(), self.key) == 0
        self.mix_hash(sealed)
        return plain.raw

    def mix_ephemeral(self, public):
        self.mix_hash(public)
        self.mix_key(public)
        return public

    def next_tokens(self):
        self.n_messages += 1
        return PATTERN[self.n_messages - 1]

    def write(self, payload=b""):
        message = b""
        for token in self.next_tokens():
            if token == "e":
                message += self.mix_ephemeral(public_key(self.own["e"]))
            elif token == "s":
                message += self.encrypt(public_key(self.own["s"]))
            else:
                self.mix_secret(token)
        return message + self.encrypt(payload)

    def read(self, message):
        """Returns the payload."""
        for token in self.next_tokens():
            if token == "e":
                self.theirs["e"], message = self.mix_ephemeral(message[:KEY]), message[KEY:]
            elif token == "s":
                self.theirs["s"], message = self.decrypt(message[:KEY + TAG]), message[KEY + TAG:]
            else:
                self.mix_secret(token)
        return self.decrypt(message)

    def stream(self, is_sent):
        state = ctypes.create_string_buffer(STREAM_STATE)
        key = self.derive(b"")[is_sent != self.is_initiator][:KEY]
        SODIUM.crypto_secretstream_xchacha20poly1305_init_pull(state, self.hash, key)
        return state


def receive(sock, length):
    data = b""
    while len(data) < length:
        if not (more := sock.recv(length - len(data))):
            raise ConnectionResetError
        data += more
    return data


class Link:
    """Runs the handshake with the agent at the other end of a blocking socket. The agent's own
    preamble serves as ours, because it lists the right keys."""

    def __init__(self, sock, has_dialled, psk, secret):
        self.sock, preamble = sock, receive(sock, PREAMBLE)
        sock.sendall(preamble)
        handshake = Handshake(has_dialled, psk, secret, preamble * 2)
        for number, length in enumerate(MESSAGE_LENGTHS):
            if has_dialled == (number % 2 == 0):
                sock.sendall(handshake.write())
            else:
                handshake.read(receive(sock, length))
        self.sending, self.receiving = handshake.stream(True), handshake.stream(False)

    def seal(self, frame):
        """Returns the bytes to send, beginning with their length."""
        head = LENGTH.pack(len(frame) + SEAL)
        sealed = ctypes.create_string_buffer(len(frame) + SEAL)
        SODIUM.crypto_secretstream_xchacha20poly1305_push(self.sending, sealed, None, *sized(frame),
                                                          *sized(head), 0)
        return head + sealed.raw

    def receive_frame(self):
        head = receive(self.sock, LENGTH.size)
        sealed = receive(self.sock, *LENGTH.unpack(head))
        frame = ctypes.create_string_buffer(len(sealed) - SEAL)
        assert SODIUM.crypto_secretstream_xchacha20poly1305_pull(
            self.receiving, frame, None, None, *sized(sealed), *sized(head)) == 0
        return frame.raw
