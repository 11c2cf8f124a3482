# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/vm/test_fast_policy.py."""


from wefttest import NotYet, wait_until
from wefttest.traffic import Dial
from wefttest.vm import fast


def start(flows, db, sources, first):
    return [flows.open(Dial(source, db, f"{protocol}/{first + i}"))
            for i, source in enumerate(sources) for protocol in ("tcp", "udp")]


def wait_offloaded(node, count):
    wait_until(lambda: (have := fast.offloaded(node)) == count or NotYet(f"it has {have}"), 60,
               f"{count} flows in the flowtable", poll_s=0.5)
