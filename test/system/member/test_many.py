# SPDX-License-Identifier: Apache-2.0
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

import pytest

from wefttest import NotYet, random_seed, step, traffic
from wefttest.many import Many

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.release, pytest.mark.cores(0.25)]

VICTIMS = 4         # of each fault in each round
ROUNDS = 3          # at least
GROWTH_KIB = 1024
MEMBER_KEYS = ("name", "uid", "endpoint", "node_ip", "epoch", "incarnation", "blocks")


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
    assert cluster.nodes[0].agent.count("members") == len(cluster.nodes), "members"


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
    assert sorted(addresses) == sorted(set(addresses)), "the pods' addresses"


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


def run_steps(nodes=50, seconds=0):
    seed = random_seed()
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
        traffic.assert_all_answer([(a, b.address, b.name) for a, b in zip(pods, pods[1:])])
        check_descriptors(cluster, descriptors)
        grown, name = max((node.agent.rss_kib() - rss_kib[node], node.name) for node in lasting)
        step(f"{rounds} rounds; {name} has grown most, by {grown} KiB")
        assert grown <= GROWTH_KIB, f"{name} has grown by more than {GROWTH_KIB} KiB"


def test_many():
    run_steps()


@pytest.mark.soak
@pytest.mark.release
@pytest.mark.time_limit(1200)
def test_many_long():
    run_steps(nodes=60, seconds=600)
