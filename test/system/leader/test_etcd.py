# SPDX-License-Identifier: Apache-2.0
"""A cluster whose ledger is in etcd loses members of etcd, all of etcd, and its leader. After each
fault a new node joins, which needs a write."""

import time

import pytest

from wefttest import Cluster, step, wait_until
from wefttest.etcd import MEMBERS, Etcd
from wefttest.leader import wait_all
from wefttest.shared.leader_etcd_move import wait_move, wait_status

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.cores(0.25),
              pytest.mark.time_limit(600)]


def living(rig):
    return [node for node in rig.nodes if node.agent.alive]


def join(rig, etcd, what):
    began = time.monotonic()
    node = rig.add_node(len(rig.nodes) + 1)
    etcd.start_node(node)
    node.agent.wait_ready()
    node.pod("first").attach()
    step(f"{what}: {node.name} has a pod after {time.monotonic() - began:.1f} s")


def lose_leader(rig, etcd):
    """The worst moment is just after a renewal. A member of etcd dies with the machine."""
    old = rig.nodes[1].agent.status("leader")
    lease = etcd.ctl("get", "/weft/weft/lease/revision")
    wait_until(lambda: etcd.ctl("get", "/weft/weft/lease/revision") != lease, 40, "a renewal")
    began = time.monotonic()
    rig.power_off(next(node for node in rig.nodes if node.name == old["leader"]))
    rig.underlay.ip("link set e1 nomaster")
    wait_until(lambda: living(rig)[0].agent.status("leader")["term"] > old["term"], 20,
               "the next leader")
    step(f"the leader is replaced after {time.monotonic() - began:.1f} s")


def steal_lease(rig, etcd):
    """The leader notices this only if etcd compares the revision."""
    def noticed():
        etcd.ctl("put", "/weft/weft/lease/head", "thief")
        etcd.ctl("put", "/weft/weft/lease/revision", "stolen")
        return any("thief has taken the Lease" in node.agent.log_text() for node in rig.nodes)
    wait_until(noticed, 40, "the leader to give way", poll_s=1)


def cut_power(rig, etcd):
    """The holder of the lease does not come back."""
    nodes = living(rig)
    for node in nodes:
        rig.power_off(node)
    for node in nodes[:2]:
        rig.power_on(node)
        etcd.start_node(node)
    join(rig, etcd, "two nodes return from a power cut")


def test_etcd():
    with Cluster(3) as rig:
        etcd, n1 = Etcd(rig), rig.nodes[0]
        for node in rig.nodes:
            node.pod("first").attach()
            etcd.start_node(node)
        wait_move(n1, "store: etcd")
        etcd.save()
        etcd.kill("e1")
        join(rig, etcd, "e1 is killed")
        etcd.replace("e1")
        rig.underlay.ip("link set e2 nomaster")
        join(rig, etcd, "e1 is replaced, and e2 cut off")
        rig.underlay.ip("link set e2 master lan")
        wait_all(rig.nodes, leader="n1", term=2)

        for name in MEMBERS:
            etcd.kill(name)
        wait_status(n1, "etcd at https")
        rig.nodes[1].pod("meanwhile").attach()
        etcd.restore()
        join(rig, etcd, "etcd is restored")
        n1.agent.wait_log("the ledger in etcd was rolled back")
        etcd.ctl("del", "--prefix", "/")
        join(rig, etcd, "the keys are deleted")

        lose_leader(rig, etcd)
        join(rig, etcd, "the leader is lost")
        pods = [node.pods["first"] for node in living(rig)]
        assert len({pod.address for pod in pods}) == len(pods), "different addresses"
        for pod in pods:
            pods[-1].run("ping", "-c1", "-w10", pod.address)
        rig.underlay.ip("link set e1 master lan")
        steal_lease(rig, etcd)
        cut_power(rig, etcd)
        for node in rig.nodes:
            for word in ("ConfigMap", "API server", "Kubernetes", "weft-kube"):
                assert word not in node.agent.log_text(), f"{node.name} speaks of {word}"
