#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=etcd-move time=600 needs=root tier=long
"""The move to etcd with all its refusals, a full etcd, and the age that frees blocks."""

import time

import rigroot  # noqa: F401 - test/rig's modules
import check
from check import Cluster, must, must_equal, step
from etcd import GROUP, Etcd
from node import TOOLS
from space import NotYet, wait_until
from leader.test_leader import must_refuse, wait_all

FULL = "database space exceeded"


def status_of(node):
    return str(node.agent.status())


def wait_status(node, words, shown=True):
    wait_until(lambda: (words in (text := status_of(node))) == shown or NotYet(text), 30,
               f"'{words}' in the status of {node.name}: {shown}")


def wait_move(leader, words):
    def attempt():
        done = leader.run("weftctl", "leader", "move", "store:etcd", check=False)
        said = " ".join((done.stdout + done.stderr).split())
        return said if words in said else NotYet(said)
    step(wait_until(attempt, 30, f"the move to say '{words}'", poll_s=0.5))


def fill(etcd):
    etcd.restart_all("--quota-backend-bytes", 1)


def make_room(etcd):
    etcd.restart_all()
    etcd.ctl("alarm", "disarm")


def try_wrong_settings(node):
    for words, *flags in (("expected https://HOST:PORT", "etcd:2379"),
                          ("expected https://HOST:PORT", "https://a:1,http://b:1"),
                          ("--store-ca", "https://a:1"),
                          ("write https", "http://a:1", "--store-ca=/ca"),
                          ("set both", "https://a:1", "--store-ca=/ca", "--store-key=/key"),
                          ("remove --store", "http://a:1", "--kube")):
        done = node.run("weftd", "--store", *flags, check=False)
        must(done.returncode == 2 and words in done.stderr, str(done))


def try_wrong_credentials(etcd, node):
    for words, *flags in (
            ("cannot read /none", "--store-key", "/none"),
            ("certificate", "--store-ca", f"{TOOLS}/stranger.crt"),
            ("certificate", "--store-cert", f"{TOOLS}/stranger.crt", "--store-key",
             f"{TOOLS}/stranger.key")):
        node.agent.stop()
        etcd.start_helper(node, *flags)
        node.agent.start()
        wait_status(node, "etcd at https")
        step(node.agent.status()["warnings"])
        wait_status(node, words)
    etcd.start_helper(node, user=GROUP + 1)
    node.agent.wait_log("neither root nor in the socket's group")


def test():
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
        must_equal(etcd.ctl("get", "--prefix", "/"), "", "etcd before the move")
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
        must(time.monotonic() - began > 60, "forgotten too early")
        step(f"a dead node is forgotten after {time.monotonic() - began:.0f} s")
        rig.power_on(dead)
        etcd.start_node(dead)
        dead.agent.wait_ready()
        dead.agent.stop()
        dead.start_agent([leader])
        wait_status(dead, "lacks WEFT_STORE")


if __name__ == "__main__":
    check.main(test)
