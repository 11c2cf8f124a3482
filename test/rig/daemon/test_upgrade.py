#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=upgrade time=180 needs=root
"""Agents come and go under traffic: kill -9, SIGTERM, a replaced program, one node after the other
and all at once. No packet is lost, no connection is reset, and the kernel reports no change.
test_previous.py upgrades from the previous version."""

import os
import shutil
import subprocess

import rigroot  # noqa: F401 - test/rig's modules
import check
import probe
from check import Cluster, must_equal, step
from space import NotYet, wait_until
from traffic import Traffic

# As kube-proxy has it: a connection whose state conntrack loses is cut.
DROP_INVALID = """table inet kube-proxy {
    chain forward { type filter hook forward priority 0; ct state invalid drop; }
}
"""


class Monitor:
    """Reports of links, addresses, routes, Weft's neighbours and nftables. A change of our own at
    each end shows that both programs listened."""

    def __init__(self, node):
        self.node, self.path = node, os.path.join(node.directory, "monitor")
        with open(self.path, "a") as out:
            self.processes = [
                node.popen("stdbuf", "-oL", *argv.split(), stdout=out, stderr=subprocess.STDOUT)
                for argv in ("ip -o monitor link address route neigh netconf", "nft monitor")]
        self.begin = len(self.mark(1))

    def mark(self, number):
        def seen():
            self.node.ip(f"route add unreachable 192.0.2.{number}\nroute del 192.0.2.{number}")
            # Another program's table would make the agent replace its flowtable.
            self.node.nft(f"table ip kube-proxy {{ chain mark{number} {{ }}; }}")
            self.node.nft("delete table ip kube-proxy")
            with open(self.path) as f:
                text = f.read()
            return text if f"192.0.2.{number}" in text and f"mark{number}" in text else NotYet("")
        return wait_until(seen, 30, f"monitors on {self.node.name}")

    def end(self):
        text = self.mark(2)
        for process in self.processes:
            process.kill()
            process.wait()
        # The kernel's own work: ARP, and IPv6 on the cards. It also collects the entries of
        # multicast addresses when other namespaces fill the neighbour table that all share.
        return [line for line in text[self.begin:].splitlines()[1:]
                if "proto 87" in line or not any(word in line for word in (
                    "192.0.2.", " ip kube-proxy", "(nft)", " eth0", " eth1", "REACHABLE", "STALE",
                    "Deleted ff02::"))]


def replace_program(cluster, node):
    """By rename, as a package does, while the old one runs."""
    path = os.path.join(cluster.tools, "weftd")
    shutil.copy(path, path + ".new")
    os.rename(path + ".new", path)
    node.agent.stop()


def come_and_go(cluster, traffic):
    for end in (lambda node: node.agent.kill(), lambda node: node.agent.stop(),
                lambda node: replace_program(cluster, node)):
        for nodes in (*([node] for node in cluster.nodes), cluster.nodes):
            for node in nodes:
                end(node)
            traffic.stream.wait_more(100)
            for node in nodes:
                node.agent.start()
            for node in nodes:
                node.agent.wait_ready()
                node.agent.wait_log("connection to")
            traffic.stream.wait_more(200)


def test():
    with Cluster(3) as cluster:
        pods = cluster.attach_pods(1)
        cluster.wait_connected()
        probe.must_all_answer(probe.matrix(cluster, pods))
        for node in cluster.nodes:
            node.nft(DROP_INVALID)
        for pod in pods:
            pod.node.wait_in_flowtable(pod)
        monitors = [Monitor(node) for node in cluster.nodes]
        with Traffic(pods[0], pods[1]) as traffic:
            come_and_go(cluster, traffic)
            step(traffic.must_be_unharmed())
        for monitor in monitors:
            must_equal(monitor.end(), [], f"changes on {monitor.node.name}")


if __name__ == "__main__":
    check.main(test)
