# SPDX-License-Identifier: Apache-2.0
"""Many agents start one after another with the same three --peer, as README shows. In each round
some are cut off, some stopped and some killed, while others replace their pods. Afterwards all are
ready and agree, no address is given twice, and no agent has grown or leaked a descriptor.
WEFT_SEED=N chooses other victims."""

import contextlib
import itertools
import os
import random
import signal
import time
from ipaddress import ip_interface

import pytest

from wefttest import NotYet, random_seed, step, traffic
from wefttest.many import Many

pytestmark = [pytest.mark.slow, pytest.mark.unsanitized]

VICTIMS = 4  # of each fault in each round
ROUNDS = 3   # at least
GROWTH_KIB = 1024
MEMBER_KEYS = ("name", "uid", "endpoint", "overlay_ip", "epoch", "incarnation", "blocks")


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
    assert cluster.nodes[0].agent.count("members") == len(cluster.nodes)


def wait_links_lost(cluster, cut, stopped):
    """Until the time-outs have closed the links across the cut and to the stopped agents."""
    for node in cluster.nodes:
        if node.agent.alive and node not in stopped:
            gone = {n.name for n in cluster.nodes if n in stopped or (n in cut) != (node in cut)}
            node.agent.wait_status(
                lambda status: all(peer["connection"] == "none" for peer in status["peers"]
                                   if peer["name"] in gone), f"no link to {gone}", "peers",
                seconds=90)


def pods_of(cluster):
    return [pod for node in cluster.nodes for pod in node.pods.values()]


def replace_pod(node):
    node.pods[f"{node.name}-a"].remove()
    node.add_pod(f"{node.name}-a")


def play_round(cluster, chance, killed, until_noticed):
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
    addresses = [pod.address for pod in pods_of(cluster)]
    assert sorted(addresses) == sorted(set(addresses))


def descriptors_of(agent):
    found = set()
    for entry in os.scandir(f"/proc/{agent.pid}/fd"):
        with contextlib.suppress(FileNotFoundError):
            found.add((entry.name, os.readlink(entry)))
    return found


def count_other_descriptors(agent, among=None):
    """Descriptors that are no link. A dial or a request under way adds one for a moment."""
    before, found = agent.count("connections_up"), descriptors_of(agent)
    return len(found & (among or found)) - min(before, agent.count("connections_up"))


def wait_usual_descriptors(cluster, usual):
    """Some TCP probe is nearly always open, so only descriptors that stay are counted."""
    first = {node: descriptors_of(node.agent) for node in cluster.nodes}
    for node in cluster.nodes:
        cluster.wait_for(lambda: count_other_descriptors(node.agent, first[node]) <= usual[node],
                         f"only {usual[node]} descriptors beside the links of {node.name}")


@pytest.mark.parametrize(("nodes", "seconds"), [
    pytest.param(50, 0, id="three rounds"),
    pytest.param(60, 600, id="ten minutes",
                 marks=[pytest.mark.search("soak"), pytest.mark.time_limit(1200)])])
def test_agents_agree_after_faults_and_leak_nothing(nodes, seconds):
    chance = random.Random(random_seed())
    with Many(nodes) as cluster:
        cluster.attach_pods(1)
        wait_agreed(cluster)
        descriptors = {node: count_other_descriptors(node.agent) for node in cluster.nodes}
        end = time.monotonic() + seconds
        play_round(cluster, chance, cluster.nodes[:VICTIMS], until_noticed=False)

        # Growth shows only in a process that lives on: half of them, after the first round.
        lasting, mortal = cluster.nodes[::2], cluster.nodes[1::2]
        rss_kib = {node: node.agent.rss_kib() for node in lasting}
        rounds = 1
        while rounds < ROUNDS or time.monotonic() < end:
            play_round(cluster, chance, chance.sample(mortal, VICTIMS), rounds % 2 == 1)
            rounds += 1

        traffic.assert_all_answer([(one, other.address, other.name)
                                   for one, other in itertools.pairwise(pods_of(cluster))])
        wait_usual_descriptors(cluster, descriptors)
        for node in lasting:
            assert node.agent.rss_kib() - rss_kib[node] <= GROWTH_KIB, node.name
