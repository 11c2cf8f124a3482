#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=fast_policy time=1500 needs=root tier=long
"""Policies on Debian's kernel, which has a flowtable, and here no log module. Allowed flows bypass
the rules. A change ends those that it refuses, for good, and harms no other."""

import os

import rigpath  # noqa: F401 - test/rig's modules
import check
import fast
import guest
import talk
from check import Cluster, must, step
from policy_objects import pods, policy, port, rule
from space import NotYet, wait_until
from talk import Door
from test_modules import wait_lacks

STAYING = rule([], [port(70), port(70, "UDP"), port(71), port(71, "UDP")])


def start(flows, db, sources, first):
    return [flows.open(Door(source, db, f"{protocol}/{first + i}"))
            for i, source in enumerate(sources) for protocol in ("tcp", "udp")]


def wait_offloaded(node, count):
    wait_until(lambda: (have := fast.offloaded(node)) == count or NotYet(f"it has {have}"), 60,
               f"{count} flows in the flowtable", poll_s=0.5)


def must_end(flows, node, doors, staying, what):
    flows.must_end(doors, 2, 30)
    heard = flows.heard(doors)
    wait_offloaded(node, len(staying))
    passes = node.agent.status()["kernel"]["passes"]
    flows.wait_ticks(60)
    passes = node.agent.status()["kernel"]["passes"] - passes
    must(passes < 10, f"{passes} passes after {what}, though nothing has changed")
    must(flows.heard(doors) == heard, f"flows have begun again after {what}")
    flows.must_have_lost_none(staying)
    step(f"{what} ends flows in the flowtable; the others return to it, and lose nothing")


def test():
    guest.enter(without=["nft_log"])
    with Cluster(2) as cluster, talk.Flows(rate=20) as flows:
        n1, n2 = cluster.nodes
        db = talk.attach(n1, "db", app="db")
        clients = [talk.attach(n1, "near", app="web"), talk.attach(n2, "far", app="web")]
        cluster.wait_connected(120)
        fast.wait_listed(n1, "with all pods")
        staying, doors = start(flows, db, clients, 70), start(flows, db, clients, 80)
        wait_offloaded(n1, 8)
        talk.load([n1], [policy("db", {"app": "db"}, [STAYING])])
        must_end(flows, n1, doors, staying, "the first policy")
        command = wait_lacks(n1, "nft_log")
        step("status names the missing module")
        os.remove(guest.WITHHELD)
        n1.run("sh", "-c", command)
        wait_lacks(n1, "")
        step("the rules log once the module is there")
        n1.agent.wait_log("-> refused")
        step("a refusal is in the log")
        more = rule([pods(app="web")], [port(90, endPort=91), port(90, "UDP", endPort=91)])
        talk.load([n1], [policy("db", {"app": "db"}, [STAYING, more])])
        doors = start(flows, db, clients, 90)
        wait_offloaded(n1, 8)
        talk.load([n1], [policy("db", {"app": "db"}, [STAYING])])
        n1.agent.kill()
        n1.agent.start()
        n1.agent.wait_ready()
        wait_offloaded(n1, len(staying))
        must_end(flows, n1, doors, staying, "a change just before kill -9")
        talk.must_parse_ruleset(n1)


if __name__ == "__main__":
    check.main(test)
