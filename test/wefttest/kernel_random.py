# SPDX-License-Identifier: Apache-2.0
"""Peers come, move and leave at random, for test_kernel.py."""

import random

from wefttest import random_seed, step
from wefttest.place import has_ipv6


def check_random_changes(kernel, rounds=150):
    """Changes need no audit, and leave none anything to do. Some of these peers share a next hop's
    first choice, a MAC or an address."""
    step("random changes")
    dice, present = random.Random(random_seed()), set()
    uids = [f"98:00:00:{i // 512:02x}:{i // 2 % 256:02x}:{i % 2:02x}" for i in range(1500)]

    def peer(uid):
        present.add(uid)
        first = dice.randrange(4, 60)
        return (f"peer {uid} 172.16.0.{dice.randrange(1, 200)} " +
                " ".join(str(first + i) for i in range(dice.randrange(6))))

    def something():
        uid = dice.choice(uids)
        if dice.random() < 0.2:
            return f"free {dice.randrange(4, 64)}"
        if uid in present and dice.random() < 0.6:
            present.remove(uid)
            return f"leave {uid}"
        return peer(uid)
    kernel.want(*[peer(uid) for uid in uids[:1000]])
    kernel.good_pass()
    kernel.drain()
    twins = ("98:00:00:09:00:00", "98:00:00:09:00:01")
    fixed = [[f"peer {twins[0]} 172.16.1.1"],
             [f"peer {twins[1]} 172.16.1.2", *(f"leave {uid}" for uid in twins)]]
    for _ in range(rounds):
        lines = fixed.pop(0) if fixed else [something() + dice.choice(["", "\nchange"])
                                            for _ in range(dice.randrange(1, 30))]
        report = kernel.change(*lines)
        assert (report["audited"], report["repaired"]) == (False, 0), f"pass for {lines}"
        assert not kernel.news()["drift"], f"taken for drift: {lines}"
        audit = kernel.good_pass()
        assert audit["sent"] == 0, f"messages of an audit after {lines}"
    kernel.want()
    kernel.good_pass()


def check_random_changes6(kernel):
    kernel.drain()  # the removal of these same peers
    kernel.settings["ipv6"] = 1
    check_random_changes(kernel, 40)
    assert ("fd00:" in kernel.node.run("ip", "-6", "route", "show", "dev", "weft-vx")
            or not has_ipv6()), "no IPv6 route to a peer"
    kernel.settings["ipv6"] = 0
    kernel.want()
    kernel.good_pass()
