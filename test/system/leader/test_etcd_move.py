# SPDX-License-Identifier: Apache-2.0
"""The move to etcd with all its refusals, a full etcd, and the age that frees blocks."""

import time

import pytest

from wefttest import Cluster, step, wait_until
from wefttest.etcd import GROUP, Etcd
from wefttest.layout import TOOLS
from wefttest.leader import must_refuse, wait_all
from wefttest.shared.leader_etcd_move import (
    FULL,
    fill,
    make_room,
    status_of,
    wait_move,
    wait_status,
)

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.cores(0.25),
              pytest.mark.time_limit(600)]


def must(condition, what):
    assert condition, what


def try_wrong_settings(node):
    for words, *flags in (("expected https://HOST:PORT", "etcd:2379"),
                          ("expected https://HOST:PORT", "https://a:1,http://b:1"),
                          ("remove --store", "http://a:1", "--kube=on")):
        done = node.run("weftd", "--store", *flags, check=False)
        assert done.returncode == 2 and words in done.stderr, str(done)
    done = node.run("weft-etcd", "--store=http://a:1", "--tls-dir", TOOLS, check=False)
    assert done.returncode == 78 and "write https" in done.stderr, str(done)


def try_wrong_credentials(etcd, node):
    for words, *files in (("cannot read /tmp/tls/client.key", "ca.crt", "client.crt", "none"),
                          ("certificate", "stranger.crt", "client.crt", "client.key"),
                          ("certificate", "ca.crt", "stranger.crt", "stranger.key")):
        node.agent.stop()
        node.run("install", "-d", "/tmp/tls")
        for name, file in zip(("ca.crt", "client.crt", "client.key"), files, strict=True):
            node.run("ln", "-sf", f"{TOOLS}/{file}", f"/tmp/tls/{name}")
        etcd.start_helper(node, "--tls-dir", "/tmp/tls")
        node.agent.start()
        wait_status(node, "etcd at https")
        step(node.agent.status()["warnings"])
        wait_status(node, words)
    etcd.start_helper(node, user=GROUP + 1)
    node.agent.wait_log("neither root nor in the socket's group")


def test_etcd_move():
    with Cluster(3) as rig:
        etcd, (n1, n2, n3) = Etcd(rig), rig.nodes
        try_wrong_settings(n1)
        must_refuse(n1, "and 2 more cannot read etcd", "move", "store:etcd")
        lone = rig.add_node(4)
        lone.nft("table inet t { chain c { type filter hook input priority 0; "
                 "tcp sport 6785 drop; tcp dport 6785 drop; }; }\n")
        for node in rig.nodes:
            etcd.start_node(node)
        try_wrong_credentials(etcd, n3)
        wait_move(n1, "n3 cannot read etcd")
        etcd.start_helper(n3)
        assert etcd.ctl("get", "--prefix", "/") == "", "etcd before the move"
        rig.power_off(lone)
        fill(etcd)
        wait_move(n1, FULL)
        wait_all([n1, n2, n3], store="file")
        make_room(etcd)
        etcd.ctl("put", "/weft/weft/ledger/revision", "1")
        wait_move(n1, "damaged")
        etcd.ctl("put", "/weft/weft/ledger/head", "format=1 node=other term=1 version=1 "
                 f"cluster={'1' * 32} leader={'1' * 32} key={'1' * 64} root={'1' * 64}")
        wait_move(n1, "written by other")
        etcd.ctl("del", "--prefix", "/")
        wait_move(n1, "store: etcd")
        wait_all([n1, n2, n3], store="etcd", leader="n1")
        n1.run("weftctl", "leader", "move", "store:etcd")

        n1.agent.stop()
        fill(etcd)
        n1.agent.start()
        n1.agent.wait_log(FULL)
        wait_until(lambda: must(FULL in status_of(n1), "a read has cleared the refusal") or
                   FULL in n2.agent.log_text(), 60, "n2 to ask for the lease, too")
        make_room(etcd)
        for node in (n1, n2, n3):
            wait_status(node, "etcd at", shown=False)
        step("a refused write stays in status until a write succeeds")

        wait_until(lambda: not n3.run("weftctl", "set", "reclaim-after", "1m",
                                      check=False).returncode, 60, "the age")
        leader, = (n for n in (n1, n2, n3) if n.name == n3.agent.status("leader")["leader"])
        dead = n2 if leader is n3 else n3
        rig.power_off(dead)
        began = time.monotonic()
        leader.agent.wait_log(f"{dead.name} has been down for too long", 180)
        assert time.monotonic() - began > 60, "forgotten too early"
        step(f"a dead node is forgotten after {time.monotonic() - began:.0f} s")
        rig.power_on(dead)
        etcd.start_node(dead)
        dead.agent.wait_ready()
        dead.agent.stop()
        dead.start_agent([leader])
        wait_status(dead, "lacks WEFT_STORE")
