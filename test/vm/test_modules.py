#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=modules time=900 needs=root tier=long
"""On a kernel that cannot load conntrack, NAT or fib: pods reach each other and cannot lie about
their address, status names the modules, and the rest begins to work when they are loaded."""

import os
import re

import rigpath  # noqa: F401 - test/rig's modules
import check
import guest
import probe
from check import Cluster, must, must_equal, step
from node import OUTSIDE
from space import NotYet, wait_until


def lacks(node):
    faults = node.agent.wait_listening()["faults"]
    return next(("{why}: {next}".format(**f) for f in faults if f["kind"] == "no-module"), "")


def wait_lacks(node, modules):
    """Returns the command of the sentence."""
    def named():
        text = lacks(node)
        return (modules in text if modules else not text) or NotYet(f"it says '{text}'")
    wait_until(named, 60, f"{node.name} to miss '{modules}'", poll_s=1)
    return modules and re.search("run '(.*)'", lacks(node))[1]


def withhold(*modules):
    with open(guest.WITHHELD, "w", encoding="utf-8") as f:
        f.writelines(f"install {name} /bin/false\n" for name in modules)


class PlainCluster(Cluster):
    """The rig's NAT needs conntrack, too."""

    def make_nat(self, node):
        self.underlay.add_netns(f"nat-{node.name}")


def check_without(near, far):
    node = near.node
    wait_lacks(node, "nf_conntrack nft_ct nft_chain_nat nft_masq nft_fib_inet")
    probe.must_all_answer([(near, far.address, far.name), (far, near.address, near.name)], 20)
    near.ip("addr add 10.32.9.9/32 dev eth0")
    must(probe.ping(near, far.address, 1, "-I", "10.32.9.9"), "a forged source was answered")
    must(node.drop_counters()["spoofed"] > 0, "the table did not see the forged source")
    must(probe.ping(near, OUTSIDE, 1), "the outside answers without masquerading")
    node.nft("table inet mine { chain fw { type filter hook forward priority 0; policy drop; }; }")
    node.agent.wait_log("2 rules for pods appended")
    probe.must_all_answer([(far, near.address, near.name)], 20)
    step("without the modules pods reach each other, and cannot lie")


def test():
    guest.enter(without=["nf_conntrack", "nft_fib"])
    with PlainCluster(2, default_via="eth0") as cluster:
        far, near = cluster.attach_pods(1)
        cluster.wait_connected(120)
        node = near.node
        check_without(near, far)
        withhold("nf_nat")
        command = wait_lacks(node, "-a nft_chain_nat nft_masq'")
        os.remove(guest.WITHHELD)
        node.run("sh", "-c", command)
        wait_lacks(node, "")
        probe.must_all_answer([(near, OUTSIDE, "the outside")], 20)
        near.detach()
        must_equal(node.agent.count("kernel", "repaired"), 0, "repairs")


if __name__ == "__main__":
    check.main(test)
