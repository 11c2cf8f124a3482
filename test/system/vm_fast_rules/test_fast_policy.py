# SPDX-License-Identifier: Apache-2.0
"""Policies on Debian's kernel, which has a flowtable, and here no log module. Allowed flows bypass
the rules. A change ends those that it refuses, for good, and harms no other."""

import pytest

from wefttest import Cluster, traffic
from wefttest.policies import assert_ruleset_parses, load_policies, pods, policy, port, rule
from wefttest.vm import fast, modules

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(900),
              pytest.mark.guest(without=["nft_log"])]

STAYING = rule([], [port(70), port(70, "UDP"), port(71), port(71, "UDP")])


@pytest.fixture(scope="module")
def cluster():
    with Cluster(2) as made:
        made.wait_connected(120)
        yield made


@pytest.fixture(scope="module")
def db(cluster):
    return cluster.nodes[0].add_pod("db", app="db")


@pytest.fixture(scope="module")
def clients(cluster, db):
    made = [node.add_pod(f"web-{node.name}", app="web") for node in cluster.nodes]
    fast.wait_listed(db.node)
    return made


@pytest.fixture(scope="module")
def flows(cluster):
    with traffic.Flows(rate=20) as made:
        yield made


@pytest.fixture(scope="module")
def staying(flows, clients, db):
    return fast.open_flows(flows, clients, db, 70)


def allow(db, *rules):
    load_policies([db.node], [policy("db", {"app": "db"}, list(rules))])


def assert_ended_for_good(flows, node, dials, staying):
    """The other flows return to the flowtable, and lose nothing."""
    flows.assert_ended(dials, 2, 30)
    heard = flows.heard(dials)
    fast.wait_offloaded(node, len(staying))
    passes = node.agent.status()["kernel"]["passes"]
    flows.wait_ticks(60)
    assert node.agent.status()["kernel"]["passes"] - passes < 10, "the agent does not come to rest"
    assert flows.heard(dials) == heard
    flows.assert_none_lost(staying)


def test_first_policy_ends_offloaded_flows(flows, clients, db, staying):
    dials = fast.open_flows(flows, clients, db, 80)
    fast.wait_offloaded(db.node, 8)
    allow(db, STAYING)
    assert_ended_for_good(flows, db.node, dials, staying)


def test_refusals_are_logged_once_the_module_is_there(db):
    modules.load_as_told(db.node, modules.wait_missing(db.node, "nft_log"))
    db.node.agent.wait_log("-> refused")


def test_change_just_before_a_kill_ends_offloaded_flows(flows, clients, db, staying):
    allow(db, STAYING, rule([pods(app="web")], [port(90, endPort=91), port(90, "UDP", endPort=91)]))
    dials = fast.open_flows(flows, clients, db, 90)
    fast.wait_offloaded(db.node, 8)
    allow(db, STAYING)
    db.node.agent.restart(kill=True)
    fast.wait_offloaded(db.node, len(staying))
    assert_ended_for_good(flows, db.node, dials, staying)
    assert_ruleset_parses(db.node)
