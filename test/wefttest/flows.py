# SPDX-License-Identifier: Apache-2.0
"""Reads `weftctl flows`."""

from wefttest import NotYet, wait_until


def start_recording(nodes):
    """Deletes any earlier recording, and returns when all kernels report."""
    for value in ("off", "on"):
        nodes[0].weftctl("set", "flows", value)
    wait_until(lambda: not nodes[0].weftctl_json("flows")["silent"], 30, "all nodes to record")


def lines_of(report):
    """Such as "shop/web shop/db tcp/80 refused shop/closed"."""
    return {"{from} {to} {protocol}/{port} {verdict} {policy}".format(**flow).strip()
            for flow in report["flows"]}


def read(node, *filters):
    return lines_of(node.weftctl_json("flows", *filters))


def wait_for(node, *lines):
    """Returns all lines."""
    def listed():
        found = read(node)
        return found if found >= set(lines) else NotYet(f"{set(lines) - found} in {found}"[:2000])
    return wait_until(listed, 60, "the flows")
