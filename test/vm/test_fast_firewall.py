#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=fast_firewall time=900 needs=root tier=long
"""A new rule of the host's firewall stops flows that are in the flowtable, even if it drops only
one direction while the other keeps sending. Other flows return, and lose nothing."""

import rigpath  # noqa: F401 - test/rig's modules
import check
import fast
import guest
import talk
from check import Cluster, must_equal, step
from test_fast_policy import start, wait_offloaded


def handle(node):
    return node.json("nft", "-j", "list", "flowtables")["nftables"][1]["flowtable"]["handle"]


def test():
    guest.enter()
    with Cluster(2) as cluster, talk.Flows(rate=20) as flows:
        n1, n2 = cluster.nodes
        db, clients = talk.attach(n1, "db"), [talk.attach(n1, "near"), talk.attach(n2, "far")]
        cluster.wait_connected(120)
        fast.wait_listed(n1, "with all pods")
        staying = start(flows, db, clients, 70)
        wait_offloaded(n1, 4)
        before = handle(n1)
        n1.nft("table ip kube-proxy { chain services { counter; }; }")
        flows.wait_ticks(20)
        must_equal(handle(n1), before, "the flowtable after a commit of kube-proxy")
        for port, tool in ((80, "iptables-nft"), (90, "iptables-legacy")):
            doors = start(flows, db, clients, port)
            wait_offloaded(n1, 8)
            for protocol in ("tcp", "udp"):
                n1.run(tool, "-I", "FORWARD", "-p", protocol, "--dport", f"{port}:{port + 1}",
                       "-j", "DROP")
            wait_offloaded(n1, 4)
            heard = [server for _, server in flows.heard(doors).values()]
            flows.wait_ticks(60)
            must_equal([server for _, server in flows.heard(doors).values()], heard, "packets")
            flows.must_have_lost_none(staying)
            step(f"a rule of {tool} stops its flows, and no other")
        n1.run("sh", "-c", "nft list ruleset | nft -c -f -")


if __name__ == "__main__":
    check.main(test)
