#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=lock time=120 needs=root
"""A reload of the host's nftables rules opens no isolated pod, also after kill -9 and a new start.
A saved ruleset loads before the first policy, and with --lock-table=never."""

import os
import re

import rigroot  # noqa: F401 - test/rig's modules
import check
import probe
import talk
from check import Cluster, Skip, must_equal, step
from policy.test_policy_start import must_be_silent
from policy_objects import pods, policy, rule
from space import wait_until

RELOAD = "flush ruleset\ntable inet host { chain c { type filter hook forward priority 0; }; }"


def reload_saved(node):
    node.nft("flush ruleset\n" + node.run("nft", "list", "ruleset"))


def test():
    if tuple(map(int, re.findall(r"\d+", os.uname().release)[:2])) < (6, 9):
        raise Skip("tables outlive their owner from Linux 6.9 on")
    with Cluster(1) as cluster:
        node, = cluster.nodes
        db, web, stranger = (talk.attach(node, app, app=app) for app in ("db", "web", "stranger"))
        reload_saved(node)
        with probe.Stream(web, db) as stream:
            talk.load([node], [policy("db", {"app": "db"}, [rule([pods(app="web")])])])
            handle = node.weft_table()[1]["table"]["handle"]
            with talk.listen(db, False, "udp", 80) as server, \
                    talk.Hammer(stranger, db.address, 80) as hammer:
                for _ in range(2):
                    with talk.stopped(node.agent):
                        node.nft(RELOAD)
                        hammer.wait_more(20)
                    must_be_silent(server, "after a reload")
                    node.agent.kill()
                    hammer.wait_more(20)
                    node.agent.start()
                    node.agent.wait_ready()
                must_equal(node.weft_table()[1]["table"]["handle"], handle, "the table's handle")
                step("reloads and restarts leave the table alone")
                must_equal(stream.end()["lost"], 0, "allowed packets that were lost")
                # To unlock the table the agent replaces it, which may drop packets (limits.md).
                node.agent.stop()
                node.agent.start(*node.agent.options, "--lock-table=never")
                wait_until(lambda: "\n\tflags" not in node.run("nft", "list", "ruleset"), 30,
                           "the table to be unlocked")
                must_be_silent(server, "during restarts")
        reload_saved(node)


if __name__ == "__main__":
    check.main(test)
