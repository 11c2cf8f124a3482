#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=many time=300 needs=root tier=long agents=release
"""Many agents start one after another with the same three --peer, as README shows. In each round
some are cut off, some stopped and some killed, while others replace their pods. Afterwards all are
ready and agree, no address is given twice, and no agent has grown or leaked a descriptor.
WEFT_SEED=N chooses other victims. Ten minutes of this are test_many_long.py."""

import contextlib
import os
import random
import signal
import time
from ipaddress import ip_interface

import rigroot  # noqa: F401 - test/rig's modules
import check
import probe
from check import Cluster, must, must_equal, step
from space import NotYet, wait_until

VICTIMS = 4         # of each fault in each round
ROUNDS = 3          # at least
SETTLE_S = 90
GROWTH_KIB = 1024
MEMBER_KEYS = ("name", "uid", "endpoint", "node_ip", "epoch", "incarnation", "blocks")


class Many(Cluster):
    def start_agents(self, extra=()):
        for node in self.nodes:
            # All namespaces share the host's limit of learnt neighbours (gc_thresh3, usually
            # 1024). Permanent entries do not count.
            node.ip("\n".join(f"neigh replace {n.address} lladdr {n.macs[0]} dev eth0 nud permanent"
                              for n in self.nodes if n is not node))
            node.agent.env["UV_THREADPOOL_SIZE"] = "2"
            node.start_agent(self.nodes[:3], node is self.nodes[0], extra)
            node.agent.wait_listening()
        for node in self.nodes:
            node.agent.wait_ready()

    def wait_for(self, condition, what):
        return wait_until(condition, SETTLE_S, what,
                          [node.agent.process for node in self.nodes if node.agent.alive])


def view_of(node):
    """The facts on which all agents must agree, as a set."""
    status, peers, ipam = (node.agent.status(verb) for verb in ("status", "peers", "ipam"))
    if not (status and peers and ipam):
        return NotYet(f"{node.name} does not answer")
    if status["state"] != "ready" or status["targets"] or not status["connections_up"]:
        return NotYet(f"{node.name} is {status['state']} ({status['detail']}), has "
                      f"{status['connections_up']} connections and misses {status['targets']}")
    return {("ledger", status["cluster_uuid"], status["ledger_version"]),
            *(tuple(peer[key] for key in MEMBER_KEYS) for peer in peers["peers"]),
            *((ip_interface(run["prefix"]).ip + 64 * i, run["state"], run["owner"])
              for run in ipam["blocks"] if run["owner"] for i in range(run["count"]))}


def wait_agreed(cluster):
    views = {}

    def agreed():
        first = view_of(cluster.nodes[0])
        if not first:
            return first
        for node in cluster.nodes[1:]:
            if views.get(node) != first:
                views[node] = view_of(node)
            if views[node] != first:
                return views[node] and NotYet(f"n1 and {node.name} differ: {first ^ views[node]}")
        return True
    cluster.wait_for(agreed, "all agents agree")
    must_equal(cluster.nodes[0].agent.count("members"), len(cluster.nodes), "members")


def wait_links_lost(cluster, cut, stopped):
    """Until the time-outs have closed the links across the cut and to the stopped agents."""
    def lost(node):
        answer = node.agent.status("peers")
        if not answer:
            return answer
        gone = {n.name for n in cluster.nodes if n in stopped or (n in cut) != (node in cut)}
        left = [p["name"] for p in answer["peers"]
                if p["name"] in gone and p["connection"] != "none"]
        return not left or NotYet(f"still connected to {left}")
    for node in cluster.nodes:
        if node.agent.alive and node not in stopped:
            cluster.wait_for(lambda node=node: lost(node), f"{node.name} closes dead connections")


def replace_pod(node):
    for pod in list(node.pods.values()):
        pod.remove()
    node.pod(f"{node.name}-a").attach()


def run_round(cluster, chance, killed, until_noticed):
    others = chance.sample([node for node in cluster.nodes if node not in killed], 2 * VICTIMS)
    cut, stopped = others[:VICTIMS], others[VICTIMS:]
    step("; ".join(f"{what} {' '.join(node.name for node in nodes)}" for what, nodes in
                   (("cut", cut), ("SIGSTOP", stopped), ("kill -9", killed))))
    cluster.cut(cut)
    for node in stopped:
        node.agent.process.send_signal(signal.SIGSTOP)
    for node in killed:
        node.agent.kill()
    for node in cut:
        replace_pod(node)
    if until_noticed:
        wait_links_lost(cluster, cut, stopped)
    cluster.heal()
    for node in stopped:
        node.agent.process.send_signal(signal.SIGCONT)
    for node in killed:
        node.agent.start()
    wait_agreed(cluster)
    for node in killed:
        replace_pod(node)
    addresses = [pod.address for node in cluster.nodes for pod in node.pods.values()]
    must_equal(sorted(addresses), sorted(set(addresses)), "the pods' addresses")


def descriptors_of(agent):
    found = set()
    for entry in os.scandir(f"/proc/{agent.pid}/fd"):
        with contextlib.suppress(FileNotFoundError):
            found.add((entry.name, os.readlink(entry)))
    return found


def other_descriptors(agent, among=None):
    """Descriptors that are no link. A dial or a request under way adds one for a moment."""
    before, found = agent.count("connections_up"), descriptors_of(agent)
    return len(found & (among or found)) - min(before, agent.count("connections_up"))


def check_descriptors(cluster, usual):
    """Some TCP probe is nearly always open, so only descriptors that stay are counted."""
    first = {node: descriptors_of(node.agent) for node in cluster.nodes}

    def as_before(node):
        now = other_descriptors(node.agent, first[node])
        return now <= usual[node] or NotYet(f"{now} beside its connections, {usual[node]} at first")
    for node in cluster.nodes:
        cluster.wait_for(lambda node=node: as_before(node), f"descriptors of {node.name}")


def test(nodes=50, seconds=0):
    seed = check.seed()
    chance = random.Random(seed)
    with Many(nodes) as cluster:
        cluster.attach_pods(1)
        wait_agreed(cluster)
        descriptors = {node: other_descriptors(node.agent) for node in cluster.nodes}
        until = time.monotonic() + seconds
        # Growth shows only in a process that lives on: half of them, after the first round.
        lasting, mortal = cluster.nodes[::2], cluster.nodes[1::2]
        run_round(cluster, chance, cluster.nodes[:VICTIMS], until_noticed=False)
        rss_kib = {node: node.agent.rss_kib() for node in lasting}
        rounds = 1
        while rounds < ROUNDS or time.monotonic() < until:
            run_round(cluster, chance, chance.sample(mortal, VICTIMS), rounds % 2 == 1)
            rounds += 1
        pods = [pod for node in cluster.nodes for pod in node.pods.values()]
        probe.must_all_answer([(a, b.address, b.name) for a, b in zip(pods, pods[1:])])
        check_descriptors(cluster, descriptors)
        grown, name = max((node.agent.rss_kib() - rss_kib[node], node.name) for node in lasting)
        step(f"{rounds} rounds; {name} has grown most, by {grown} KiB")
        must(grown <= GROWTH_KIB, f"{name} has grown by more than {GROWTH_KIB} KiB")


if __name__ == "__main__":
    check.main(test)
