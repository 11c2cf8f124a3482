#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=no-ipv6 time=900 needs=root tier=long
"""On a kernel that was booted without IPv6, --families v4,v6 is a named state, and IPv4 works."""

import rigpath  # noqa: F401 - test/rig's modules
import check
import dual
import guest
import probe
from check import Cluster, must, must_equal
from node import CONFINE, OUTSIDE, TOOLS


def test():
    guest.enter(boot="ipv6.disable=1")
    with Cluster(1, dual.FLAGS) as cluster:
        node, = cluster.nodes
        dual.wait_warning(node, "boot without ipv6.disable=1")
        one, other = cluster.attach_pods(2)
        must(not one.address6, "a pod has an IPv6 address")
        probe.must_all_answer([(one, other.address, other.name), (one, OUTSIDE, "the outside")])
        one.remove()
        must_equal(node.agent.status()["kernel"]["failed"], 0, "failed kernel objects")
        node.agent.stop()
        node.run(*CONFINE, f"{TOOLS}/weftd", "--reset")


if __name__ == "__main__":
    check.main(test)
