# SPDX-License-Identifier: Apache-2.0
"""Real agents with a secret, and a host in their network without it: it reads nothing, and each of
its attacks is refused and counted. A node joins during its flood. Then an operator replaces the
key, makes mistakes on the way, and shuts one node out."""

import contextlib
import json
import re
import socket
import subprocess

import pytest

from wefttest import Cluster, insider, step, traffic
from wefttest.agent import log_messages, warnings_of
from wefttest.layout import UNDERLAY
from wefttest.screens import masked

pytestmark = [pytest.mark.ci, pytest.mark.story, pytest.mark.cores(0.25)]

PREAMBLE = 96
FIRST_FRAME = PREAMBLE + 48 + 64  # of the dialler
FILE = "/var/lib/secret"
CLUSTER = "planted-cluster"
KEY = "5e" + "c2e7" * 15 + "00"
WRONG_KEY = "bad0" * 16


def write_secret(node, *lines):
    node.run("sh", "-c", f"umask 077; cat >{FILE}.new; mv {FILE}.new {FILE}",
             stdin="\n".join(lines))


def start(cluster, node, key, *options, peer=f"{UNDERLAY}.11"):
    write_secret(node, key)
    node.start_agent([], node is cluster.nodes[0],
                     ["--secret-file", FILE, "--name", f"planted-{node.name}", "--cluster", CLUSTER,
                      *(["--peer", peer] if peer != node.address else []), *options])


@pytest.fixture(scope="module")
def cluster():
    """Each node has its own copy of the secret. The last one is not started."""
    with Cluster(6, start=False) as made:
        for node in made.nodes[:-1]:
            start(made, node, KEY)
            node.agent.wait_ready()
        yield made


def run_program(place, name, *arguments):
    return place.popen(*traffic.python(name), *arguments, stdin=subprocess.PIPE,
                       stdout=subprocess.PIPE)


def result_of(process):
    process.stdin.close()
    result = json.loads(traffic.wait_line(process, 60, "a program's result"))
    traffic.stop(process)
    return result


@contextlib.contextmanager
def counted(node, counter):
    before = node.agent.count("counters", counter)
    yield
    node.agent.wait_status(lambda status: status["counters"][counter] > before, f"more {counter}")


def stop_n2(cluster):
    """At its next start, it will hear all members and the ledger."""
    n2 = cluster.nodes[1]
    n2.agent.stop()
    (n2.state_directory / "ledger-backup").unlink(missing_ok=True)
    return n2


def start_and_catch_up(cluster, node):
    start(cluster, node, KEY, "--log-level=debug")
    node.agent.wait_status(lambda status: status["members"] == 5 and status["ledger_version"],
                           "members and ledger")


@pytest.fixture(scope="module")
def facts(cluster):
    """Names, uids and addresses of the running nodes, as they would be on the cable."""
    return [fact for status in (node.agent.status() for node in cluster.nodes[:-1]) for fact in (
        status["name"].encode(), bytes.fromhex(status["uid"]),
        socket.inet_aton(status["underlay"]), socket.inet_aton(status["overlay_ip"]))]


@pytest.fixture(scope="module")
def streams(cluster):
    """What a listener hears when n2 starts with the secret."""
    n2 = stop_n2(cluster)
    capture = run_program(cluster.underlay, "frames", "capture", n2.name, 6785)
    traffic.wait_line(capture, 60, "the capture")
    start_and_catch_up(cluster, n2)
    return [bytes.fromhex(stream["hex"]) for stream in result_of(capture)]


def wait_spread(node, *wanted):
    """Until each key is on so many nodes. Returns what `status -v` says about the keys."""
    keys = node.agent.wait_status(
        lambda status: tuple(key["nodes_with"] for key in status["keys"]) == wanted,
        f"keys on {wanted} nodes")["keys"]
    output = node.weftctl("status", "-v", check=False).stdout
    paragraphs = re.split(r"\n(?! {4})|\n +(?=key )", output)
    return masked("\n".join(" ".join(text.replace(key["id"], "ID").split())
                            for key in keys for text in paragraphs if key["id"] in text))


def warnings_about_the_file(status):
    return [text for text in warnings_of(status, "secret") if FILE in text]


def test_with_all_keys_everything_is_readable(cluster, facts):
    """This shows that the next test could find what it looks for."""
    n2 = stop_n2(cluster)
    with insider.overhearing(n2, cluster.nodes[:-1], KEY) as sides:
        start_and_catch_up(cluster, n2)
    heard = b"".join(frame for _, frames in sides for frame in frames)
    assert [fact for fact in facts if fact not in heard] == []


def test_without_the_keys_nothing_is_readable(facts, streams):
    assert [fact for fact in (*facts, CLUSTER.encode()) if fact in b"".join(streams)] == []
    assert max(map(len, streams)) > 1000


@pytest.mark.parametrize(("counter", "make", "then"), [
    pytest.param("foreign_connections", lambda _: b"GET / HTTP/1.1\r\n\r\n", [], id="HTTP"),
    pytest.param("wrong_secrets", lambda heard: heard[:16] + bytes(80), [], id="another key"),
    pytest.param("false_handshakes", lambda heard: heard, [], id="replay"),
    pytest.param("truncated_connections", lambda heard: heard[:PREAMBLE + 9], [], id="truncated"),
    pytest.param("slow_greetings", lambda heard: heard[:9], ["open"], id="slow")])
def test_stranger_gets_the_preamble_and_costs_no_curve(cluster, streams, counter, make, then):
    n1 = cluster.nodes[0]
    wasted = n1.agent.count("counters", "curve_operations_wasted")
    with counted(n1, counter):
        answer = cluster.router.run(*traffic.python("stranger"), "say", n1.address,
                                    make(max(streams, key=len)).hex(), *then)
    assert len(bytes.fromhex(answer)) == PREAMBLE
    assert n1.agent.count("counters", "curve_operations_wasted") == wasted


@pytest.mark.parametrize(("counter", "offset"), [
    ("false_handshakes", 14),  # the highest version
    ("curve_operations_wasted", FIRST_FRAME - 1),
    ("wrong_frame_lengths", FIRST_FRAME),
    ("false_frames", FIRST_FRAME + 9)])
def test_host_between_two_agents_flips_no_bit_unnoticed(cluster, counter, offset):
    n1, *_, n6 = cluster.nodes
    relay = run_program(cluster.router, "stranger", "flip", n1.address, offset)
    traffic.wait_line(relay, 60, "the relay")
    n6.ip(f"route add unreachable {n1.address}")  # or it would bypass the relay, and join
    with counted(n1, counter):
        start(cluster, n6, KEY, peer=f"{UNDERLAY}.1")
    n6.agent.kill()
    n6.ip(f"route del unreachable {n1.address}")
    traffic.stop(relay)


def test_newcomer_with_another_key_learns_nothing(cluster, screen):
    n6 = cluster.nodes[-1]
    start(cluster, n6, WRONG_KEY)
    status = n6.agent.wait_code("wrong-secret")
    assert (status["cluster_uuid"], status["members"]) == ("", 1)
    screen(wait_spread(n6, 1))
    n6.agent.kill()


def test_newcomer_joins_during_a_flood(cluster):
    n1, *_, n6 = cluster.nodes
    sources = [f"{UNDERLAY}.{number}" for number in range(201, 205)]
    cluster.router.ip("\n".join(f"addr add {source}/24 dev eth0" for source in sources))
    with counted(n1, "displaced_connections"):
        flood = run_program(cluster.router, "stranger", "flood", n1.address, *sources)
    start(cluster, n6, KEY)
    n6.agent.wait_ready()
    step(f"{result_of(flood)} silent connections a second")


@pytest.fixture(scope="module")
def stream(cluster):
    pods = [node.add_pod("web") for node in cluster.nodes[:2]]
    cluster.wait_connected()
    with traffic.Stream(*pods) as running:
        yield running


@pytest.mark.parametrize("mistake", ["chmod 660", "chmod 604", "chown 9", "echo none >", "rm"])
def test_mistake_with_the_file_is_named_and_the_key_stays(cluster, stream, screen, mistake):
    n2 = cluster.nodes[1]
    n2.run("sh", "-c", f"{mistake} {FILE}")
    status = n2.agent.wait_status(warnings_about_the_file, "a warning")
    screen("\n".join([*warnings_about_the_file(status), wait_spread(n2, 6)]))
    write_secret(n2, KEY)
    n2.agent.wait_status(lambda status: not warnings_about_the_file(status), "no warning")


def test_weftd_does_not_start_without_the_file(cluster, screen):
    done = cluster.nodes[1].run("weftd", "--secret-file", "/var/lib/none", check=False)
    assert done.returncode != 0
    screen("\n".join(log_messages(done.stderr, "err")))


def test_new_key_shuts_out_the_node_that_lacks_it(cluster, stream, screen):
    *staying, stolen = cluster.nodes
    new = stolen.weftctl("secret").strip()
    for node in staying:
        write_secret(node, KEY, new)
    screen(wait_spread(staying[0], 6, 5), "both keys")
    for node in staying:
        write_secret(node, new)
    screen(wait_spread(staying[0], 5, 1), "the new key")
    stolen.agent.wait_status(lambda status: status["connections_up"] == 0, "no link")
    for node in staying:
        status = node.agent.wait_status(lambda status: status["connections_up"] >= 2, "two links")
        assert warnings_about_the_file(status) == []
    stream.assert_no_loss()
    for node in cluster.nodes:
        shown = node.agent.log_text() + json.dumps(node.agent.status())
        assert [key for key in (KEY, new, WRONG_KEY) if key[:12] in shown] == []
