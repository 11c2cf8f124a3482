# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/policy/test_policy_start.py."""

import select


def must_be_silent(server, what):
    if select.select([server], [], [], 0)[0]:
        raise AssertionError(f"{what}: a packet from {server.recvfrom(64)[1]} came through")
