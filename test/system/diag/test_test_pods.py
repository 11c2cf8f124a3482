# SPDX-License-Identifier: Apache-2.0
"""`weftctl test --pods` reaches nodes and pods from a pod, finds what probes cannot see, and leaves
no address behind. The tests of dual stack on Kubernetes run it in a real pod."""

import contextlib
import json
import os
import re
import signal
import socket
import subprocess

import pytest

from wefttest import Cluster, NotYet, dual, traffic, wait_until
from wefttest.agent import CONFINE
from wefttest.firewalls import temporary_chain
from wefttest.policies import load_policies, policy
from wefttest.screens import masked_pods
from wefttest.tracing import TCP_IN_TUNNEL, trace

pytestmark = [pytest.mark.slow, pytest.mark.cores(0.1)]

WAIT_S = 120
TEST = ("weftctl", "test", "--pods")
OF_NODES = 15  # the checks without --pods: 3 nodes, and 6 paths in 2 sizes


def run_test(place, *prefix):
    done = place.run(*prefix, *TEST, "-o", "json", check=False, timeout_s=WAIT_S)
    score = json.loads(done.stdout)
    assert (done.returncode == 0) == (score["failed"] == 0)
    return score


def wait_score(node, passed, not_tested):
    """Other nodes' pods are known a moment after their ADD."""
    def is_right():
        score = run_test(node)
        assert score["failures"] == []
        return (score["passed"], score["not_tested"]) == (passed, not_tested) or NotYet(score)
    wait_until(is_right, WAIT_S, f"{passed} checks to pass")


def failures(score):
    return sorted(failure["what"] for failure in score["failures"])


def addresses(node):
    return [pod["ip"] for pod in node.weftctl_json("pods")["pods"]]


@contextlib.contextmanager
def listening(pod, port):
    with traffic.new_socket(pod, False, socket.SOCK_STREAM) as server:
        server.bind(("", port))
        server.listen()
        yield


def test_ipv6_is_tested_and_traced():
    with dual.DualCluster(2) as cluster:
        n1, n2 = cluster.nodes
        near, far = cluster.attach_pods(1)
        dual.reach(near, far.address6)
        wait_score(n1, 6 + 6, 0)
        for node, port, sender in (n1, "9", "pod"), (n1, "icmp", "pod"), (n2, "9", "node"):
            report = trace(node, [near.address6, far.address6, port], "arrives")
            assert report["from"]["type"] == sender


@pytest.fixture(scope="module")
def nodes():
    with Cluster(3) as cluster:
        cluster.nodes[0].weftctl("status", "--wait", 60, timeout_s=WAIT_S)
        yield cluster.nodes


@pytest.fixture(scope="module")
def db(nodes):
    """The pod on n2 that the test may use. A policy shuts the other one, and n3 has none."""
    n1, n2, _ = nodes
    n2.add_pod("shut", app="shut")
    pod = n2.add_pod("db", app="db")
    load_policies(nodes, [policy("shut", {"app": "shut"}, [])])
    wait_score(n1, OF_NODES + 4, 2)
    return pod


@pytest.fixture(scope="module")
def web(nodes, db):
    pod = nodes[0].add_pod("web")
    pod.sysctl("net/ipv4/ping_group_range", "0 0")
    return pod


def test_nodes_without_pods_are_reached(nodes):
    wait_score(nodes[0], OF_NODES + 2, 4)
    assert addresses(nodes[0]) == []


def next_output(node, score):
    return node.run("sh", "-c", score["failures"][0]["next"] + "; wait", check=False).stdout


def test_chain_that_drops_large_packets_is_found(nodes, db, screen):
    n1, n2, _ = nodes
    with temporary_chain(n2, "forward", f"ip daddr {db.address} meta length > 1400 drop"):
        score = run_test(n1)
        assert "meta length > 1400 drop" in " ".join(next_output(n1, score).split())
    failure, = failures(score)
    assert db.address in failure
    screen(masked_pods(failure))


def test_chain_that_drops_all_packets_is_found(nodes, db):
    n1, n2, _ = nodes
    with temporary_chain(n2, "forward", f"ip daddr {db.address} drop"):
        score = run_test(n1)
        assert score["failed"] == 2
        assert "inet fw gate" in " ".join(next_output(n1, score).split())


def test_host_without_the_right_to_make_a_pod_is_told_sudo(nodes):
    score = run_test(nodes[0], *CONFINE)
    assert [failure["next"] for failure in score["failures"]] == ["sudo weftctl test --pods"]


def test_pod_needs_neither_sys_admin_nor_net_raw(web):
    assert run_test(web, *CONFINE)["passed"] == OF_NODES + 4


def test_service_and_its_name_are_tried(web, db, screen):
    """A pod's port stands in for the Service, and a file for the name server."""
    def in_kubernetes(port, hosts):
        script = f'echo {hosts} >/tmp/hosts; mount --bind /tmp/hosts /etc/hosts; exec "$@"'
        return run_test(web, "unshare", "--mount", "sh", "-ec", script, "sh", "env",
                        f"KUBERNETES_SERVICE_HOST={db.address}", f"KUBERNETES_SERVICE_PORT={port}",
                        "RES_OPTIONS=timeout:1 attempts:1")
    with listening(db, 443):
        assert in_kubernetes(443, f"{db.address} kubernetes.default.svc")["passed"] == OF_NODES + 6
        texts = failures(in_kubernetes(444, ""))
    screen("\n".join(masked_pods(text.rpartition(":")[0]) for text in texts))  # without libc's part


def test_agents_container_prints_a_command_that_starts_a_pod(nodes):
    n1 = nodes[0]
    text = n1.run("env", "KUBERNETES_SERVICE_HOST=x", *CONFINE, *TEST, check=False).stdout
    assert max(map(len, text.splitlines())) <= 80
    words = n1.run("sh", "-c", 'kubectl() { printf "%s\\n" "$@"; }; ' +
                   text[text.index("kubectl"):text.index("</dev/null")])
    assert json.loads(words.split("--overrides=")[1].splitlines()[0])["spec"]["nodeName"] == "n1"


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGKILL], ids=lambda number: number.name)
def test_interrupted_test_leaves_no_address_and_no_link(nodes, db, number):
    n1, n2, _ = nodes
    before = addresses(n1), n1.weft_links()

    def is_ended_in_the_middle():
        with n1.popen(*TEST, stdout=subprocess.PIPE,
                      preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL)) as process:
            wait_until(lambda: addresses(n1) != before[0] or process.poll() is not None, WAIT_S,
                       "the test's pod")
            if process.returncode is None:
                os.killpg(process.pid, number)
        return process.returncode == -number
    with temporary_chain(n2, "forward", "icmp type echo-request drop"):
        wait_until(is_ended_in_the_middle, WAIT_S, number.name)
        wait_until(lambda: (addresses(n1), n1.weft_links()) == before, WAIT_S,
                   "the address and the link to go")


def unreached(score, nodes, db):
    """The targets that failed. The agents' own probes may add failures, which name no address."""
    names = {db.address: "db", **{node.overlay_address(): node.name for node in nodes}}
    return sorted(names[address] for text in failures(score)
                  for address in re.findall(r"\((10\.[\d.]+)\)", text))


def test_firewall_of_a_host_is_no_failure(nodes, db):
    n1, n2, n3 = nodes
    with (temporary_chain(n2, "input", "tcp dport 9 drop; udp dport 9 drop"),
          temporary_chain(n3, "input", "tcp dport 9 reject; udp dport 9 reject"), listening(db, 9)):
        score = run_test(n1)
    assert unreached(score, nodes, db) == []


@pytest.mark.parametrize(("number", "hook", "rule", "targets"), [
    pytest.param(2, "forward", "meta l4proto tcp meta length > 1400 drop", ["db"], id="tcp_data"),
    pytest.param(1, "input", TCP_IN_TUNNEL, ["db"], id="all_tcp"),
    pytest.param(2, "input", "udp dport 6785 numgen random mod 100 < 30 drop", ["db"],
                 id="30_percent")])
def test_loss_is_found(nodes, db, number, hook, rule, targets):
    with temporary_chain(nodes[number - 1], hook, rule):
        assert unreached(run_test(nodes[0]), nodes, db) == targets
