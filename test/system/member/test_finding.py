# SPDX-License-Identifier: Apache-2.0
"""After a power cut agents find each other without --peer, by their caches. A damaged cache stops
no agent; another version's log does."""

from pathlib import Path

import pytest

from wefttest import Cluster, NotYet, place, step, wait_until

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]


def disk(node, name):
    return Path(node.directory, "var-lib", name)


def wait(node, what, condition):
    wait_until(lambda: condition() or NotYet(node.agent.log_text()[-400:]), 40,
               f"{node.name}: {what}", [node.agent.process])


def check_cache(rig, creator, node):
    for one, other in ((creator, node), (node, creator)):
        cache = disk(one, "weft/cache")
        wait(one, "a cache", lambda: cache.exists() and other.address in cache.read_text())
    for one in rig.nodes:
        rig.power_off(one)
    disk(creator, "weft/cache").write_bytes(bytes(100))
    for one in rig.nodes:
        rig.power_on(one)
        one.start_agent([])
    for one in rig.nodes:
        one.agent.wait_ready()
    assert "the cache of peers: line 1" in creator.agent.log_text(), "the damage is not logged"
    step("after a power cut one good cache is enough")


def check_who(creator, node):
    pod = node.pod("sought").attach()
    here = node.agent.status("who", pod.address)
    assert (here["state"], here["pod"]["ip"]) == ("used", pod.address), here
    there = creator.agent.status("who", pod.address)
    assert (there["state"], there["owner"]) == ("elsewhere", here["node"]), there
    assert there["since_version"] > 0, there
    name = wait_until(lambda: creator.agent.status("who", pod.address)["pod_name"], 40,
                      "the name of another node's pod")
    text = creator.run("weftctl", "who", name)
    assert text.startswith(f"{pod.address} is the pod {name} on {here['node']}\n"), text
    done = creator.run("weftctl", "who", "nobody", check=False)
    assert done.returncode == 1 and "no pod or node is called 'nobody'" in done.stderr, done
    node_ip = node.agent.status()["node_ip"]
    wait_until(lambda: creator.agent.status("who", node_ip)["state"] == "node", 40,
               "the other node's own address")
    outside = node.agent.status("who", node.address)
    assert (outside["state"], outside["block"]) == ("outside", ""), outside
    ipam = node.run("weftctl", "ipam")
    assert "1 in use" in ipam and there["node"] in ipam, ipam
    pod.detach()
    step("each node finds the owner of an address")


def check_other_format(creator):
    creator.agent.stop()
    log = disk(creator, "weft/node.log")
    ours, before = log.read_bytes(), creator.state()
    newer = ours[:7] + bytes([ours[7] + 1]) + ours[8:]
    log.write_bytes(newer)
    creator.agent.start()
    wait_until(lambda: not creator.agent.alive, 40, "a refused start")
    assert "run the version that wrote it" in creator.agent.log_text(), creator.agent.log_text()
    assert log.read_bytes() == newer, "the other version's log was changed"
    place.fail_on_difference(before, creator.state(), "a refused start")


def check_lost_logs(creator):
    for name in ("node.log", "leader.log"):
        disk(creator, f"weft/{name}").write_text("damaged beyond repair")
    creator.run("rm", "/run/weft/pods.log")  # it has a copy of node.log
    for _ in range(2):
        creator.start_agent([], init=True)
        detail = creator.agent.wait_listening()["detail"]
        assert "creates no new one" in detail, f"a creator without its logs says '{detail}'"
        creator.agent.stop()


def test_finding():
    with Cluster(2, start=False) as rig:
        creator, node = rig.nodes
        creator.start_agent([], init=True)
        node.start_agent([creator])
        node.agent.wait_ready()
        check_cache(rig, creator, node)
        check_who(creator, node)
        node.agent.stop()
        check_other_format(creator)
        check_lost_logs(creator)
