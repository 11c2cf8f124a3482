# SPDX-License-Identifier: Apache-2.0
"""A new rule of the host's firewall stops flows that are in the flowtable, even if it drops only
one direction while the other keeps sending. Other flows return, and lose nothing."""

import pytest

from wefttest import Cluster, step, traffic
from wefttest.shared.vm_fast_policy import start, wait_offloaded
from wefttest.vm import fast

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(900), pytest.mark.guest()]


def handle(node):
    return node.json("nft", "-j", "list", "flowtables")["nftables"][1]["flowtable"]["handle"]


def test_fast_firewall():
    with Cluster(2) as cluster, traffic.Flows(rate=20) as flows:
        n1, n2 = cluster.nodes
        db, clients = n1.add_pod("db"), [n1.add_pod("near"), n2.add_pod("far")]
        cluster.wait_connected(120)
        fast.wait_listed(n1, "with all pods")
        staying = start(flows, db, clients, 70)
        wait_offloaded(n1, 4)
        before = handle(n1)
        n1.nft("table ip kube-proxy { chain services { counter; }; }")
        flows.wait_ticks(20)
        assert handle(n1) == before, "the flowtable after a commit of kube-proxy"
        for port, tool in ((80, "iptables-nft"), (90, "iptables-legacy")):
            dials = start(flows, db, clients, port)
            wait_offloaded(n1, 8)
            for protocol in ("tcp", "udp"):
                n1.run(tool, "-I", "FORWARD", "-p", protocol, "--dport", f"{port}:{port + 1}",
                       "-j", "DROP")
            wait_offloaded(n1, 4)
            heard = [server for _, server in flows.heard(dials).values()]
            flows.wait_ticks(60)
            assert [server for _, server in flows.heard(dials).values()] == heard, "packets"
            flows.assert_none_lost(staying)
            step(f"a rule of {tool} stops its flows, and no other")
        n1.run("sh", "-c", "nft list ruleset | nft -c -f -")
