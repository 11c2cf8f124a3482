# SPDX-License-Identifier: Apache-2.0
"""A reload of the host's nftables rules opens no isolated pod, also after kill -9 and a new start.
A saved ruleset loads before the first policy, and with --lock-table=off."""

import os
import re

import pytest

from wefttest import Cluster, Skip, step, traffic, wait_until
from wefttest.agent import stopped
from wefttest.policies import load_policies, pods, policy, rule
from wefttest.shared.policy_policy_start import must_be_silent

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

RELOAD = "flush ruleset\ntable inet host { chain c { type filter hook forward priority 0; }; }"


def reload_saved(node):
    node.nft("flush ruleset\n" + node.run("nft", "list", "ruleset"))


def test_lock():
    if tuple(map(int, re.findall(r"\d+", os.uname().release)[:2])) < (6, 9):
        raise Skip("tables outlive their owner from Linux 6.9 on")
    with Cluster(1) as cluster:
        node, = cluster.nodes
        db, web, stranger = (node.add_pod(app, app=app) for app in ("db", "web", "stranger"))
        reload_saved(node)
        with traffic.Stream(web, db) as stream:
            load_policies([node], [policy("db", {"app": "db"}, [rule([pods(app="web")])])])
            handle = node.weft_table()[1]["table"]["handle"]
            with traffic.listen(db, False, "udp", 80) as server, \
                    traffic.Hammer(stranger, db.address, 80) as hammer:
                for _ in range(2):
                    with stopped(node.agent):
                        node.nft(RELOAD)
                        hammer.wait_more(20)
                    must_be_silent(server, "after a reload")
                    node.agent.kill()
                    hammer.wait_more(20)
                    node.agent.start()
                    node.agent.wait_ready()
                assert node.weft_table()[1]["table"]["handle"] == handle, "the table's handle"
                step("reloads and restarts leave the table alone")
                assert stream.end()["lost"] == 0, "allowed packets that were lost"
                # To unlock the table the agent replaces it, which may drop packets (limits.md).
                node.agent.stop()
                node.agent.start(*node.agent.options, "--lock-table=off")
                wait_until(lambda: "\n\tflags" not in node.run("nft", "list", "ruleset"), 30,
                           "the table to be unlocked")
                must_be_silent(server, "during restarts")
        reload_saved(node)
