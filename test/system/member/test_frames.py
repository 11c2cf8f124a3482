# SPDX-License-Identifier: Apache-2.0
"""Random and damaged frames at the peers' TCP port, read by the agent and not only sent, and as
many at the local socket: the agent lives, its memory does not grow, its log does not flood, and it
goes on serving. A share of them; the million at each is test_frames_million.py."""

import datetime
import json
import os
import subprocess
from dataclasses import dataclass

import pytest

from wefttest import Cluster, RigError, random_seed, step, traffic, wait_until
from wefttest.layout import BEYOND, SOCKET

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.release, pytest.mark.cores(0.25)]


@dataclass
class Sizes:
    frames: int         # at each of the two dials
    warm_up: int
    flood: int          # connections


SHARE = Sizes(frames=100_000, warm_up=20_000, flood=5_000)
MILLION = Sizes(frames=1_000_000, warm_up=50_000, flood=50_000)
ROUND = 10_000          # a restart of the thrower between two
UNREAD_MAX = 10         # thrown for each that is read: a busy agent hangs up on most
THROW_S = 1000
GROWTH_KIB = 1024
DEAF_KIB = 4096
SOURCES = [f"{BEYOND}.{number}" for number in range(50, 250)]
LINES_A_SECOND = 10     # in any second, and over longer times
WINDOWS_S = (1, 10)
PORT = 6785
PREAMBLE = 96


class Lines:
    """Counts an agent's log lines meanwhile, by their own times."""

    def __init__(self, agent):
        self.log = agent.log

    def __enter__(self):
        self.from_byte = os.path.getsize(self.log)
        return self

    def __exit__(self, *_):
        with open(self.log, "rb") as f:
            f.seek(self.from_byte)
            text = f.read().decode("utf-8", "replace")
        stamps = [line.split(" ")[0] for line in text.splitlines()]
        self.times_s = [datetime.datetime.fromisoformat(stamp.replace("Z", "+00:00")).timestamp()
                        for stamp in stamps]

    def most(self, seconds):
        """In any window of so many seconds."""
        most = first = 0
        for last, time_s in enumerate(self.times_s):
            while time_s - self.times_s[first] >= seconds:
                first += 1
            most = max(most, last + 1 - first)
        return most

    def check(self):
        """A sentence for the step; complains of a flood."""
        most = {seconds: self.most(seconds) for seconds in WINDOWS_S}
        assert all(most[seconds] <= LINES_A_SECOND * seconds for seconds in most), (
            f"lines logged at most within so many seconds: {most}")
        return f"{len(self.times_s)} lines, within seconds at most: {most}"


def helper_result(process, what):
    process.stdin.close()
    heard = json.loads(traffic.wait_line(process, 20, what))
    traffic.stop(process)
    return heard


def record_peers(cluster):
    """Records the conversations of n3 with the others while it joins; then n3 is gone for ever.
    These are thrown at the agents: without a secret, a sender that claims to be n1 or n2 is
    believed, and would do harm without any damage to a frame."""
    node = cluster.nodes[2]
    cluster.power_off(node)
    cluster.power_on(node)
    process = cluster.underlay.popen(*traffic.python("frames"), "capture", node.name, PORT,
                                     stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    traffic.wait_line(process, 30, "capture")
    cluster.start_agent(node, (*cluster.flags, "--blocks", 5))  # so that it sends a command
    wait_until(lambda: node.agent.count("blocks_own") == 5, 60, "the fifth block")
    node.agent.wait_ready()
    node.pod("recorded").attach()
    wait_until(lambda: node.agent.count("connections_up") > 1, 30, "links of n3")
    heard = helper_result(process, "capture")
    uids = [n.agent.status()["uid"] for n in cluster.nodes]
    cluster.power_off(node)
    cluster.nodes.remove(node)
    assert len(heard) >= 4 and all(len(h["hex"]) > 2 * PREAMBLE for h in heard), (
        f"recorded only {heard}")
    for number, uid in enumerate(uids[:2]):
        for one in heard:
            one["hex"] = one["hex"].replace(uid, bytes([0xa5 + number] * 16).hex())
    return {"seeds": [one["hex"] for one in heard], "preamble": PREAMBLE, "speaker": uids[2],
            "speaks": [one["hex"] for one in heard if one["from"] == node.address]}


def record_local(node):
    """Records the requests of weftctl and the CNI program; a sink stands in for the agent."""
    path = "/run/sink.sock"
    process = node.popen(*traffic.python("frames"), "sink", path, stdin=subprocess.PIPE,
                         stdout=subprocess.PIPE)
    traffic.wait_line(process, 30, "sink")
    env = {"WEFT_SOCKET": path}
    for verb in ("status", "peers", "ipam", "pods"):
        node.run("weftctl", verb, env=env, check=False)
    pod = node.pod("sunk")
    for command in ("ADD", "DEL"):
        pod.cni(command, WEFT_SOCKET=path)
    heard = helper_result(process, "sink")
    assert len(heard) >= 6, f"recorded only {len(heard)} requests"
    return heard


def throw(place, order):
    done = place.run(*traffic.python("frames"), "throw", stdin=json.dumps(order), timeout_s=THROW_S)
    return json.loads(done)


def messages(agent):
    """How many frames of other agents the agent could read, by its own count."""
    return agent.status()["counters"]["messages_received"]


def throw_until_read(agent, place, order, count):
    """In rounds, until the agent has read so many. Returns the sum of their tallies."""
    goal = messages(agent) + count
    total = {}
    for number in range(UNREAD_MAX * count // ROUND + 1):
        tally = throw(place, {**order, "count": ROUND, "seed": order["seed"] + number})
        total = {key: round(total.get(key, 0) + tally[key], 1) for key in tally}
        read = messages(agent)
        if read >= goal:
            return {"read": read - goal + count, **total}
    raise RigError(f"of {total} the agent has read {read - goal + count}")


def throw_all(_agent, place, order, count):
    return throw(place, {**order, "count": count})


def bombard(cluster, place, order, how, sizes, what):
    """Warm up, then the frames that count; returns nothing and complains of everything."""
    agent = cluster.nodes[0].agent
    pid = agent.pid
    how(agent, place, {**order, "seed": order["seed"] + 1000}, sizes.warm_up)
    before, fds = agent.rss_kib(), len(os.listdir(f"/proc/{pid}/fd"))
    with Lines(agent) as lines:
        tally = how(agent, place, order, sizes.frames)
    assert agent.alive and agent.pid == pid, f"the agent ended with {agent.process.returncode}"
    grown = agent.rss_kib() - before
    step(f"{what}: {tally}, RSS {before} KiB and {grown:+} KiB, {lines.check()}")
    assert tally["frames"] >= sizes.frames, f"thrown: {tally}"
    assert grown <= GROWTH_KIB, f"RSS grew by {grown} KiB"
    wait_until(lambda: len(os.listdir(f"/proc/{pid}/fd")) <= fds + 2, 30,
               "descriptors of closed connections")


def check_deaf(cluster, peers):
    """Links that ask without end, and never read an answer."""
    agent = cluster.nodes[0].agent
    before, opened = agent.rss_kib(), agent.count("counters", "connections_opened")
    tally = throw(cluster.outside, {**peers, "deaf": True, "sources": SOURCES[:100]})
    grown = agent.rss_kib("VmHWM") - before
    step(f"deaf links: {tally}, at the peak {grown:+} KiB")
    assert agent.count("counters", "connections_opened") >= opened + 100, "some were not opened"
    assert grown <= DEAF_KIB, f"RSS grew by {grown} KiB"


def check_flood(cluster, peers, connections):
    """Connections as fast as they can be made: the agent goes on taking the others' words."""
    agent = cluster.nodes[0].agent
    with Lines(agent) as lines:
        tally = throw(cluster.outside, {**peers, "count": 0, "connections": connections,
                                        "connects_a_second": connections})
    assert agent.alive, f"the agent ended with {agent.process.returncode}"
    assert tally["connections"] >= connections > 2 * tally["refused"], f"no flood: {tally}"
    step(f"flood: {tally}, {lines.check()}")
    wait_until(lambda: agent.count("connections_up") > 0, 60, "n1's link to n2 after the flood")


def run_steps(sizes):
    seed = random_seed()
    # With a secret no damaged frame would get as far as the decoder.
    with Cluster(3, ["--secret-file=none"], default_via="eth0") as cluster:
        pods = [node.pod(f"{node.name}-a").attach() for node in cluster.nodes[:2]]
        cluster.wait_connected()
        peers = {**record_peers(cluster), "seed": seed}
        target = cluster.nodes[0]
        local = {"unix": SOCKET, "seeds": record_local(target), "seed": seed}
        peers["tcp"] = [target.address, PORT]
        peers["sources"] = SOURCES
        cluster.outside.ip("\n".join(f"addr add {source}/24 dev eth0" for source in SOURCES))
        with traffic.Stream(pods[0], pods[1]) as stream:
            check_deaf(cluster, peers)
            check_flood(cluster, peers, sizes.flood)
            bombard(cluster, target, local, throw_all, sizes, "local socket")
            bombard(cluster, cluster.outside, peers, throw_until_read, sizes, "peers' port")
            result = stream.end()
        assert result["lost"] == 0, f"packets lost meanwhile {result}"
        target.agent.wait_ready()
        fresh = target.pod("after").attach()
        traffic.assert_all_answer(traffic.matrix(cluster, [*pods, fresh]))


def test_frames():
    run_steps(SHARE)


@pytest.mark.soak
@pytest.mark.release
@pytest.mark.time_limit(1500)
def test_frames_million():
    run_steps(MILLION)
