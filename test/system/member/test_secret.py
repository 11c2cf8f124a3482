# SPDX-License-Identifier: Apache-2.0
"""Real agents with a secret, and a host in their network without it: it reads nothing, and each of
its attacks is refused and counted. A node joins during its flood. Then an operator replaces the
key, makes mistakes on the way, and shuts one node out."""

import json
import socket
import subprocess
import time

import pytest

from wefttest import Cluster, NotYet, step, traffic, wait_until
from wefttest.layout import SECRET, UNDERLAY

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

WAIT_S = 40
PREAMBLE = 96
FIRST_FRAME = PREAMBLE + 48 + 64  # of the dialler
FILE = "/var/lib/secret"
CLUSTER = "planted-cluster"


def write_secret(node, *lines):
    node.run("sh", "-c", f"umask 077; cat >{FILE}", stdin="\n".join(lines))


class Keyed(Cluster):
    """Each node has its own copy of the secret; the last one is not started."""

    def start_agents(self, extra=()):
        self.key = self.nodes[0].run("cat", SECRET).strip()
        for node in self.nodes[:-1]:
            self.start(node, self.key, peers=[] if node is self.nodes[0] else None)
            node.agent.wait_ready()

    def start(self, node, *lines, peers=None, extra=()):
        write_secret(node, *lines)
        node.start_agent(self.nodes[:1] if peers is None else peers, node is self.nodes[0],
                         ["--secret-file", FILE, "--name", f"planted-{node.name}",
                          "--cluster", CLUSTER, *extra])


def wait_status(node, words):
    def shown():
        text = " ".join(node.run("weftctl", "status", "-v", check=False).stdout.split())
        return words in text or NotYet(text)
    wait_until(shown, WAIT_S, f"'{words}' in the status of {node.name}", [node.agent.process])


def must_count(node, counter, attack):
    before = node.agent.count("counters", counter)
    result = attack()
    wait_until(lambda: node.agent.count("counters", counter) > before, WAIT_S, f"more {counter}")
    return result


def helper(place, name, *words):
    return place.popen(*traffic.python(name), *words, stdin=subprocess.PIPE, stdout=subprocess.PIPE)


def last_words(process):
    process.stdin.close()
    said = json.loads(traffic.wait_line(process, WAIT_S, "a helper's result"))
    traffic.stop(process)
    return said


def record(cluster, node, *keys):
    """The streams of a node that starts again, and hears all members and the ledger."""
    node.agent.stop()
    node.run("rm", "-f", "/var/lib/weft/ledger-backup")
    capture = helper(cluster.underlay, "frames", "capture", node.name, 6785)
    traffic.wait_line(capture, WAIT_S, "capture")
    cluster.start(node, *keys, extra=["--log-level=debug"])
    wait_until(lambda: node.agent.count("members") == len(cluster.nodes) - 1 and
               node.agent.count("ledger_version"), WAIT_S, "members and ledger")
    return [bytes.fromhex(stream["hex"]) for stream in last_words(capture)]


def check_listening(cluster):
    """The same recording without a key shows that the search can find. Returns one stream."""
    creator, node = cluster.nodes[:2]
    planted = [fact for status in (n.agent.status() for n in cluster.nodes[:-1]) for fact in (
        status["name"].encode(), bytes.fromhex(status["uid"]),
        socket.inet_aton(status["underlay"]), socket.inet_aton(status["node_ip"]))]
    write_secret(creator, cluster.key, "none")
    wait_status(creator, "auth=NONE")
    wait_status(node, "planted-n1 accepts connections without authentication")
    clear = b"".join(record(cluster, node, "none"))
    assert [fact for fact in planted if fact not in clear] == [], "not found without a key"
    write_secret(creator, cluster.key)
    wait_status(creator, "auth=secret")
    streams = record(cluster, node, cluster.key)
    assert [fact for fact in (*planted, CLUSTER.encode()) if fact in b"".join(streams)] == [], (
        "readable on the cable")
    assert max(map(len, streams)) > 1000, f"recorded only {streams}"
    step(f"none of {len(planted)} names, uids and addresses is readable")
    return max(streams, key=len)


def check_strangers(cluster, recorded):
    node = cluster.nodes[0]
    wasted = node.agent.count("counters", "curve_operations_wasted")
    for counter, data, *more in (("foreign_connections", b"GET / HTTP/1.1\r\n\r\n"),
                                 ("wrong_secrets", recorded[:16] + bytes(80)),  # offers `none`
                                 ("false_handshakes", recorded),
                                 ("truncated_connections", recorded[:PREAMBLE + 9]),
                                 ("slow_greetings", recorded[:9], "open")):
        heard = must_count(node, counter, lambda: cluster.router.run(
            *traffic.python("stranger"), "say", node.address, data.hex(), *more))
        assert len(bytes.fromhex(heard)) == PREAMBLE, f"{counter}: bytes for a stranger"
    assert node.agent.count("counters", "curve_operations_wasted") == wasted, "curve operations"
    step("strangers get the preamble, and cost no curve operation")


def check_between(cluster):
    creator, node = cluster.nodes[0], cluster.nodes[-1]
    for counter, at in (("false_handshakes", 14),  # the highest version
                        ("curve_operations_wasted", FIRST_FRAME - 1),
                        ("wrong_frame_lengths", FIRST_FRAME), ("false_frames", FIRST_FRAME + 9)):
        relay = helper(cluster.router, "stranger", "flip", creator.address, at)
        traffic.wait_line(relay, WAIT_S, "relay")
        must_count(creator, counter, lambda: cluster.start(
            node, cluster.key, peers=[], extra=["--peer", f"{UNDERLAY}.1"]))
        node.agent.kill()
        traffic.stop(relay)
    step("a host between two agents changes no bit unnoticed")


def check_newcomer(cluster):
    creator, node = cluster.nodes[0], cluster.nodes[-1]
    cluster.start(node, "password:not the right one")
    wait_status(node, "its secret differs")
    wait_status(node, "is on this node; others are not known")
    status = node.agent.status()
    assert (status["cluster_uuid"], status["members"]) == ("", 1), "with another key"
    node.agent.kill()
    sources = [f"{UNDERLAY}.{number}" for number in range(201, 205)]
    cluster.router.ip("\n".join(f"addr add {source}/24 dev eth0" for source in sources))
    flood = must_count(creator, "displaced_connections", lambda: helper(
        cluster.router, "stranger", "flood", creator.address, *sources))
    begun = time.monotonic()
    cluster.start(node, cluster.key)
    node.agent.wait_ready()
    step(f"in after {time.monotonic() - begun:.2f} s, beside {last_words(flood)} silent "
         "connections a second")


def check_mistakes(cluster):
    node = cluster.nodes[1]
    for command, words in ((f"chmod 660 {FILE}", f"run 'chmod 600 {FILE}'"),
                           (f"chmod 600 {FILE}; chown 9 {FILE}", "run 'chown root"),
                           (f"chown 0 {FILE}; chmod 604 {FILE}", "is open to other users"),
                           (f"chmod 600 {FILE}; echo x >>{FILE}", "line 1: expected 64 hex"),
                           (f"rm {FILE}", "No such file")):
        node.run("sh", "-c", command)
        wait_status(node, words)
        wait_status(node, "is on all nodes")
    done = node.run("weftd", "--secret-file", FILE, check=False)
    assert done.returncode and "copy it from another node" in done.stderr, f"no secret: {done}"


def check_rotation(cluster):
    *staying, stolen = cluster.nodes
    new = stolen.run("weftctl", "secret").strip()
    for node in staying:
        write_secret(node, cluster.key, new)
    wait_status(staying[0], f"is on 5 of 6 nodes: not seen on planted-{stolen.name}")
    for node in staying:
        write_secret(node, new)
    wait_status(staying[0], f"is on 1 of 6 nodes: not here, but on planted-{stolen.name}")
    wait_status(stolen, "connected to 0 of them")
    for node in staying:
        wait_until(lambda: node.agent.count("connections_up") >= 2, WAIT_S, f"peers of {node.name}")
        assert not any(FILE in text for text in node.agent.status()["warnings"]), "an old warning"
    for node in cluster.nodes:
        said = node.agent.log_text() + json.dumps(node.agent.status())
        assert not any(key[:12] in said for key in (cluster.key, new, "not the right one")), (
            f"{node.name} shows a key")
    step("the key is replaced, and the node without the new one is out")


def test_secret():
    with Keyed(6) as cluster:
        check_strangers(cluster, check_listening(cluster))
        check_between(cluster)
        check_newcomer(cluster)
        pods = [node.pod("pod").attach() for node in cluster.nodes[:2]]
        cluster.wait_connected()
        with traffic.Stream(*pods) as stream:
            check_mistakes(cluster)
            check_rotation(cluster)
            assert stream.end()["lost"] == 0, "packets lost meanwhile"
