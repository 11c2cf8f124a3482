#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=crowd-thousand time=600 needs=root tier=long parallel=no agents=release
"""test_crowd.py with 1,000 agents. It prints their time: the goal is two minutes when idle.

Each agent verifies the record of every other. A machine that is too slow for that stalls
for longer than connections wait, and never recovers. There the test is skipped. If it is the only
test of the run, it first tries as many agents as fit."""

import ctypes
import ctypes.util
import math
import os
import time

import rigroot  # noqa: F401 - test/rig's modules
import check
from member.test_crowd import test

AGENTS = 1000
SIGNATURES_S = 50  # of all processors


def verifying_s():
    """The processor time for one signature."""
    sodium = ctypes.CDLL(ctypes.util.find_library("sodium"))
    public, secret, signature = (ctypes.create_string_buffer(n) for n in (32, 64, 64))
    text, length = b"x", ctypes.c_ulonglong(1)
    sodium.sodium_init()
    sodium.crypto_sign_keypair(public, secret)
    sodium.crypto_sign_detached(signature, None, text, length, secret)
    begun = time.process_time()
    for _ in range(2000):
        check.must_equal(sodium.crypto_sign_verify_detached(signature, text, length, public), 0,
                         "libsodium's verdict")
    return (time.process_time() - begun) / 2000


def test_most():
    one_s = verifying_s()
    fit = math.isqrt(int(SIGNATURES_S * len(os.sched_getaffinity(0)) / one_s))
    if fit < AGENTS and os.environ.get("WEFT_PACED"):
        raise check.Skip(f"{AGENTS} agents need more processors; `test/run --only crowd-thousand` "
                         f"tries {fit}")
    test(min(fit, AGENTS))
    if fit < AGENTS:
        raise check.Skip(f"{fit} agents agree; {AGENTS} need more processors: a signature takes "
                         f"{one_s * 1e6:.0f} us here")


if __name__ == "__main__":
    check.main(test_most)
