# SPDX-License-Identifier: Apache-2.0
"""The device by which a node sends to a pod: the tunnel, WireGuard or its own card."""

from wefttest import NotYet, wait_until


def device(source, target):
    return (source.node.route_to(target.address) or [None])[0]


def wait_device(a, b, name, seconds=30):
    wait_until(lambda: device(a, b) == device(b, a) == name or NotYet(str(device(a, b))), seconds,
               f"routes between {a.name} and {b.name} over {name}", poll_s=0.2)
