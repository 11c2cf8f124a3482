# SPDX-License-Identifier: Apache-2.0
"""TCP probes pass forwarding and a veth, so they find what hits all pods of a node. Policies, a
strict source check and Docker's FORWARD chain do not disturb them."""

import pytest

from wefttest import Cluster, wait_until
from wefttest.policies import load_policies, policy
from wefttest.verdicts import wait_first_fault, wait_no_fault, wait_whole

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.cores(0.1)]

PROXY = """ip rule add fwmark 1 lookup 100; ip route add local default dev lo table 100
    nft 'table ip proxy { chain c { type filter hook prerouting priority mangle
        fib daddr type != local meta l4proto tcp meta mark set 1; }; }'"""
EACH_VETH = "for veth in $(ip -o link show type veth | grep -o ' wf[^@]*'); do %s; done"
FILTER = EACH_VETH % ("tc qdisc replace dev $veth clsact; tc filter add dev $veth ingress "
                      "u32 match u32 0 0 action mirred egress redirect dev lo")


@pytest.fixture(scope="module")
def cluster():
    with Cluster(3) as made:
        for node in made.nodes:
            node.sysctl("net/ipv4/conf/all/rp_filter", 1)
            node.run("iptables-nft", "-P", "FORWARD", "DROP")
            node.add_pod(f"db{node.number}", app="db")
        load_policies(made.nodes, [policy("closed", {"app": "db"}, [], [])])
        wait_whole(made.nodes)
        yield made


@pytest.mark.parametrize("damage", ["del wf-mirror-host", "set wf-mirror-peer down"])
def test_mirror_is_repaired(cluster, damage):
    n1, n2, _ = cluster.nodes
    n2.ip(f"link {damage}")
    wait_until(lambda: "wf-mirror-host proto 87 scope link \n" in n2.run("ip", "route"), 30, damage)
    n1.weftctl("test", "n2")
    assert not n2.agent.status()["kernel"]["lacks_mirror"]


@pytest.mark.parametrize(("fault", "undo"), [
    (PROXY, "nft delete table ip proxy; ip rule del fwmark 1"),
    (FILTER, EACH_VETH % "tc qdisc del dev $veth clsact")], ids=["proxy", "tc"])
def test_fault_on_the_last_step_to_pods_is_found(cluster, fault, undo):
    n1, _, n3 = cluster.nodes
    pod = n3.pod(f"behind{len(n3.pods)}").attach()
    n3.run("sh", "-ec", fault)
    wait_first_fault(cluster.nodes, "tcp-lost", "n3")
    if fault is PROXY:
        assert "not to the pod" in n1.weftctl("trace", "n1", pod.address, check=False).stdout
    n3.run("sh", "-ec", undo)
    wait_no_fault(cluster.nodes)
