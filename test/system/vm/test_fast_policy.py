# SPDX-License-Identifier: Apache-2.0
"""Policies on Debian's kernel, which has a flowtable, and here no log module. Allowed flows bypass
the rules. A change ends those that it refuses, for good, and harms no other."""

import os

import pytest

from wefttest import Cluster, step, traffic
from wefttest.policies import assert_ruleset_parses, load_policies, pods, policy, port, rule
from wefttest.shared.vm_fast_policy import start, wait_offloaded
from wefttest.shared.vm_modules import wait_lacks
from wefttest.vm import fast, guest

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(1500),
              pytest.mark.guest(without=["nft_log"])]

STAYING = rule([], [port(70), port(70, "UDP"), port(71), port(71, "UDP")])


def assert_ended(flows, node, dials, staying, what):
    flows.assert_ended(dials, 2, 30)
    heard = flows.heard(dials)
    wait_offloaded(node, len(staying))
    passes = node.agent.status()["kernel"]["passes"]
    flows.wait_ticks(60)
    passes = node.agent.status()["kernel"]["passes"] - passes
    assert passes < 10, f"{passes} passes after {what}, though nothing has changed"
    assert flows.heard(dials) == heard, f"flows have begun again after {what}"
    flows.assert_none_lost(staying)
    step(f"{what} ends flows in the flowtable; the others return to it, and lose nothing")


def test_fast_policy():
    with Cluster(2) as cluster, traffic.Flows(rate=20) as flows:
        n1, n2 = cluster.nodes
        db = n1.add_pod("db", app="db")
        clients = [n1.add_pod("near", app="web"), n2.add_pod("far", app="web")]
        cluster.wait_connected(120)
        fast.wait_listed(n1, "with all pods")
        staying, dials = start(flows, db, clients, 70), start(flows, db, clients, 80)
        wait_offloaded(n1, 8)
        load_policies([n1], [policy("db", {"app": "db"}, [STAYING])])
        assert_ended(flows, n1, dials, staying, "the first policy")
        command = wait_lacks(n1, "nft_log")
        step("status names the missing module")
        os.remove(guest.WITHHELD)
        n1.run("sh", "-c", command)
        wait_lacks(n1, "")
        step("the rules log once the module is there")
        n1.agent.wait_log("-> refused")
        step("a refusal is in the log")
        more = rule([pods(app="web")], [port(90, endPort=91), port(90, "UDP", endPort=91)])
        load_policies([n1], [policy("db", {"app": "db"}, [STAYING, more])])
        dials = start(flows, db, clients, 90)
        wait_offloaded(n1, 8)
        load_policies([n1], [policy("db", {"app": "db"}, [STAYING])])
        n1.agent.kill()
        n1.agent.start()
        n1.agent.wait_ready()
        wait_offloaded(n1, len(staying))
        assert_ended(flows, n1, dials, staying, "a change just before kill -9")
        assert_ruleset_parses(n1)
