# SPDX-License-Identifier: Apache-2.0
"""Machines that go back in time or exist twice (protocol.md 3.6, 3.11). After each event no
address exists twice in any namespace, and all pods are reached."""

import pathlib
import subprocess

import pytest

from wefttest import Cluster, addresses, step, wait_until
from wefttest.cluster import PROGRAM_SOURCES
from wefttest.layout import TOOLS

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.release, pytest.mark.cores(0.25),
              pytest.mark.time_limit(500)]

DISK = ("/var/lib/weft/identity", "/var/lib/weft/node.log")
LOGS = ("/var/lib/weft/node.log", "/var/lib/weft/leader.log", "/run/weft/pods.log")


def save(node, *paths):
    return {path: pathlib.Path(node.root(path)).read_bytes() for path in paths}


def restore(node, files):
    for path, content in files.items():
        pathlib.Path(node.root(path)).write_bytes(content)


def serve(node, pod):
    node.agent.wait_ready(90)
    node.pod(pod).attach()


def must_refuse(node, words):
    pod = node.pod("refused")
    code, result = pod.cni("ADD")
    assert code and result["code"] == 11 and words in result["msg"], f"ADD answers {result}"
    pod.remove()


def clock_jumps(cluster, node):
    subprocess.run(["cc", "-shared", "-fPIC", "-o", f"{cluster.tools}/wall_clock.so",
                    f"{PROGRAM_SOURCES}/wall_clock.c"], check=True)
    node.agent.stop()
    node.agent.prefix = ("env", f"LD_PRELOAD={TOOLS}/wall_clock.so")
    node.agent.start()
    node.agent.wait_ready()
    cluster.cut([node])
    node.run("truncate", "-s", 3600, "/tmp/ahead")
    node.pod("after-jump").attach()
    cluster.heal()


def disk_and_run_go_back(cluster, node):
    files = save(node, *DISK, "/run/weft/pods.log")
    node.agent.kill()
    node.agent.start(*node.agent.options, "--blocks", 5)
    node.agent.wait_log("is ours in ledger version")
    serve(node, "after-snapshot")
    node.agent.kill()
    restore(node, files)
    cluster.start_agent(node)
    node.agent.wait_log("is ours in ledger version")
    serve(node, "restored")


def disk_goes_back(cluster, node):
    files, before = save(node, *DISK), node.overlay_address()
    cluster.power_off(node)
    cluster.nodes[0].run("weftctl", "forget", node.name, "--yes")
    cluster.power_on(node)
    restore(node, files)
    node.agent.start()
    serve(node, "old-disk")
    assert node.overlay_address() != before, "the old disk's block serves"


def last_records_are_damaged(cluster, _):
    leader = cluster.nodes[0]
    for number, path in enumerate(LOGS):
        leader.agent.kill()
        content = save(leader, path)[path]
        restore(leader, {path: content[:-1] + bytes([content[-1] ^ 1])})
        leader.agent.start()
        leader.agent.wait_log("restored from their copy" if "leader" in path else "incomplete")
        serve(leader, f"damaged-{number}")


def all_are_power_cycled(cluster, _):
    before = [node.overlay_address() for node in cluster.nodes]
    for node in cluster.nodes:
        cluster.power_off(node)
    for node in reversed(cluster.nodes):
        cluster.power_on(node)
        node.start_agent([])  # no --peer: the caches must do
    for node in cluster.nodes:
        serve(node, "after-power-cut")
    assert [node.overlay_address() for node in cluster.nodes] == before, "node addresses"


def disk_is_cloned(cluster, node):
    copy = cluster.add_node(4)
    copy.run("mkdir", "-m", "700", "/var/lib/weft")
    restore(copy, save(node, *DISK))
    copy.agent.start(*[copy.address if word == node.address else word
                       for word in node.agent.options], "--peer", cluster.nodes[0].address)
    copy.agent.wait_log("has this node's identity")
    must_refuse(copy, "another agent")
    serve(node, "original")


def leader_is_cloned(cluster, _):
    leader, copy = cluster.nodes[0], cluster.add_node(5)
    copy.run("mkdir", "-m", "700", "/var/lib/weft")
    restore(copy, save(leader, *DISK, "/var/lib/weft/leader.log"))
    copy.agent.start(*[copy.address if word == leader.address else word
                       for word in leader.agent.options])
    copy.agent.wait_log("has this node's identity")
    must_refuse(copy, "another agent")
    serve(leader, "original")


def copy_starts_during_an_upgrade(cluster, _):
    node, copy = cluster.nodes[1], cluster.add_node(6)
    copy.run("mkdir", "-m", "700", "/var/lib/weft")
    restore(copy, save(node, *DISK))
    node.agent.stop()
    copy.agent.start(*[copy.address if word == node.address else word
                       for word in node.agent.options], "--peer", cluster.nodes[0].address)
    serve(copy, "younger")
    node.agent.start()
    copy.agent.wait_log("has this node's identity")
    assert copy.pods["younger"].check()[0], "the copy's pod is not isolated"
    copy.pods["younger"].remove()
    wait_until(lambda: "is a copy of" in str(cluster.nodes[0].agent.status()), 60, "a warning")
    serve(node, "original")


def test_snapshots():
    with Cluster(3) as cluster:
        cluster.attach_pods(1)
        for event in (clock_jumps, disk_and_run_go_back, disk_goes_back, last_records_are_damaged,
                      all_are_power_cycled, disk_is_cloned, leader_is_cloned,
                      copy_starts_during_an_upgrade):
            event(cluster, cluster.nodes[2])
            addresses.assert_working(cluster.nodes)
            step(event.__name__.replace("_", " "))
