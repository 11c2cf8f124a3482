# SPDX-License-Identifier: Apache-2.0
"""Random and damaged frames at the peers' TCP port, read by the agent and not only sent, and as
many at the local socket: the agent lives, its memory does not grow, its log does not flood, and it
goes on serving."""

import bisect
import collections
import contextlib
import datetime
import json
import os
import random
import subprocess
from dataclasses import dataclass

import pytest

from wefttest import Cluster, RigError, insider, keys, random_seed, step, traffic, wait_until
from wefttest.layout import BEYOND, SECRET, SOCKET
from wefttest.programs import noise

pytestmark = [pytest.mark.slow, pytest.mark.unsanitized, pytest.mark.story, pytest.mark.cores(1),
              pytest.mark.time_limit(600)]

ROUND = 10_000   # frames, after which the thrower starts again
UNREAD_MAX = 10  # frames thrown for each that is read: a busy agent hangs up on most
GROWTH_KIB = 1024
DEAF_KIB = 4096
LINES_A_SECOND = 10
SOURCES = [f"{BEYOND}.{number}" for number in range(50, 250)]
SPEAKERS = 500  # who greets; a second connection of one ends its first
PORT = 6785


@dataclass
class Sizes:
    frames: int  # at each of the two sockets
    warm_up: int
    connections: int


@pytest.fixture(scope="module", params=[
    pytest.param(Sizes(frames=100_000, warm_up=20_000, connections=5_000), id="tenth"),
    pytest.param(Sizes(frames=1_000_000, warm_up=50_000, connections=50_000), id="million",
                 marks=[pytest.mark.search("soak"), pytest.mark.time_limit(1500)])])
def sizes(request):
    return request.param


@pytest.fixture(scope="module")
def cluster(sizes):
    with Cluster(3, default_via="eth0") as made:
        for node in made.nodes[:2]:
            node.add_pod("old")
        made.wait_connected()
        made.outside.ip("\n".join(f"addr add {source}/24 dev eth0" for source in SOURCES))
        yield made


@contextlib.contextmanager
def recording(place, *arguments):
    """Yields a list, which has what programs/frames.py has heard when the block ends."""
    process = place.popen(*traffic.python("frames"), *arguments, stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE)
    traffic.wait_line(process, 30, "the recorder")
    heard = []
    yield heard
    process.stdin.close()
    heard += json.loads(traffic.wait_line(process, 30, "the recording"))
    traffic.stop(process)


@pytest.fixture(scope="module")
def at_port(cluster):
    """The order to throw frames at the port of n1. They are recorded while n3 joins, which is then
    gone for ever. The uids of n1 and n2 are replaced, so that no frame is about them. The thrower
    has the secret, or no damaged frame would get as far as the decoder."""
    n1, _, n3 = cluster.nodes
    cluster.power_off(n3)
    cluster.power_on(n3)
    key = n1.run("cat", SECRET).strip()
    with insider.overhearing(n3, cluster.nodes, key) as sides:
        cluster.start_agent(n3, (*cluster.flags, "--blocks", 5))  # so that it sends a command
        n3.agent.wait_status(lambda status: status["blocks_own"] == 5, "the fifth block")
        n3.agent.wait_ready()
        n3.add_pod("recorded")
        n3.agent.wait_status(lambda status: status["connections_up"] > 1, "two links")
    uids = [node.agent.status()["uid"] for node in cluster.nodes]
    cluster.power_off(cluster.nodes.pop())
    assert len(sides) >= 4, sides
    stories = [[frame.hex().replace(uids[0], "a5" * 16).replace(uids[1], "a6" * 16)
                for frame in frames] for _, frames in sides]
    dice = random.Random(0)
    speakers = {noise.uid_of(secret).hex(): secret.hex()
                for secret in (dice.randbytes(noise.KEY) for _ in range(SPEAKERS))}
    return {"tcp": [n1.address, PORT], "sources": SOURCES, "seed": random_seed(), "key": key,
            "tickets": {uid: keys.ticket_for(bytes.fromhex(uid))[1].hex()
                        for uid in (uids[2], *speakers)},
            "secret_keys": speakers, "seeds": stories, "speaker": uids[2],
            "speaks": [story for story, (sender, _) in zip(stories, sides) if sender == n3.address]}


@pytest.fixture(scope="module")
def at_socket(cluster):
    """The order to throw requests of weftctl and the CNI program at the local socket."""
    n1, sink = cluster.nodes[0], "/run/sink.sock"
    with recording(n1, "sink", sink) as heard:
        for verb in ("status", "peers", "ipam", "pods"):
            n1.weftctl(verb, "--socket", sink, check=False)
        pod = n1.pod("sunk")
        for command in ("ADD", "DEL"):
            pod.cni(command, WEFT_SOCKET=sink)
    assert len(heard) >= 6
    return {"unix": SOCKET, "seeds": heard, "seed": random_seed()}


@pytest.fixture(scope="module", autouse=True)
def stream(cluster, at_port, at_socket):
    with traffic.Stream(*(node.pods["old"] for node in cluster.nodes)) as running:
        yield running


@contextlib.contextmanager
def without_log_flood(agent):
    """Counts the lines of the log by their own times."""
    begin = len(agent.log_text())
    yield
    times_s = [datetime.datetime.fromisoformat(line.split(" ")[0]).timestamp()
               for line in agent.log_text()[begin:].splitlines()]
    for window_s in (1, 10):
        most = max((bisect.bisect_left(times_s, first_s + window_s) - first
                    for first, first_s in enumerate(times_s)), default=0)
        assert most <= LINES_A_SECOND * window_s, f"{most} lines within {window_s} s"


def throw(place, order, **changes):
    return json.loads(place.run(*traffic.python("frames"), "throw",
                                stdin=json.dumps(order | changes), timeout_s=1000))


def throw_until_read(agent, place, order, count):
    """In rounds, until the agent has read so many. Returns the sum of their tallies."""
    def read():
        return agent.status()["counters"]["messages_received"]
    before, total = read(), collections.Counter()
    for number in range(UNREAD_MAX * count // ROUND + 1):
        total.update(throw(place, order, count=ROUND, seed=order["seed"] + number))
        if read() - before >= count:
            return total
    raise RigError(f"of {total} the agent has read {read() - before}")


def assert_survives(agent, sizes, order, throw_frames):
    def count_descriptors():
        return len(os.listdir(f"/proc/{agent.pid}/fd"))
    throw_frames(order | {"seed": order["seed"] + 1000}, sizes.warm_up)
    before_kib, descriptors = agent.rss_kib(), count_descriptors()
    with without_log_flood(agent):
        tally = throw_frames(order, sizes.frames)
    step(tally)
    assert agent.alive
    assert tally["frames"] >= sizes.frames
    assert agent.rss_kib() - before_kib <= GROWTH_KIB
    wait_until(lambda: count_descriptors() <= descriptors + 2, 30, "closed descriptors")


def test_links_that_ask_and_never_read_cost_little_memory(cluster, at_port):
    agent = cluster.nodes[0].agent
    before_kib, opened = agent.rss_kib(), agent.count("counters", "connections_opened")
    throw(cluster.outside, at_port, deaf=True, sources=SOURCES[:100])
    assert agent.rss_kib("VmHWM") - before_kib <= DEAF_KIB
    assert agent.count("counters", "connections_opened") >= opened + 100


def test_flood_of_connections(cluster, at_port, sizes):
    agent = cluster.nodes[0].agent
    with without_log_flood(agent):
        tally = throw(cluster.outside, at_port, count=0, connections=sizes.connections,
                      connects_a_second=sizes.connections)
    assert tally["connections"] >= sizes.connections > 2 * tally["refused"]
    agent.wait_status(lambda status: status["connections_up"] > 0, "its link to n2")


def test_frames_at_the_local_socket(cluster, at_socket, sizes):
    n1 = cluster.nodes[0]
    assert_survives(n1.agent, sizes, at_socket, lambda order, count: throw(n1, order, count=count))


def test_frames_at_the_peers_port(cluster, at_port, sizes):
    agent = cluster.nodes[0].agent
    assert_survives(agent, sizes, at_port,
                    lambda order, count: throw_until_read(agent, cluster.outside, order, count))


def test_no_packet_was_lost_and_the_agent_serves(cluster, stream):
    n1, n2 = cluster.nodes
    stream.assert_no_loss()
    n1.agent.wait_ready()
    pods = [n1.pods["old"], n2.pods["old"], n1.add_pod("new")]
    traffic.assert_all_answer(traffic.matrix(cluster, pods))
