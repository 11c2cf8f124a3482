# SPDX-License-Identifier: Apache-2.0
"""`weftctl test --pods` reaches nodes and pods from a pod, finds what probes cannot see, and leaves
no address behind. test/kube/test_kube_dual.py has the part for Kubernetes."""

import json
import os
import signal
import socket
import subprocess

import pytest

from wefttest import Cluster, NotYet, dual, step, traffic, wait_until
from wefttest.agent import CONFINE
from wefttest.policies import load_policies, policy
from wefttest.shared.diag_trace import TCP_IN_TUNNEL, firewall, trace

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.cores(0.25),
              pytest.mark.time_limit(600)]

PATIENCE_S = 60
TEST = ("weftctl", "test", "--pods", "-o", "json")


def run(place, *before):
    done = place.run(*before, *TEST, check=False)
    said = json.loads(done.stdout)
    assert (done.returncode == 0) == (said["failed"] == 0), f"the exit status for {said}"
    return said


def count_paths(node):
    said = node.json("weftctl", "test", "-o", "json")
    return NotYet(f"{said}") if said["not_tested"] else said["passed"]


def wait_counts(node, paths, passed, untested):
    """Other nodes' pods are known a moment after their ADD."""
    def are_right():
        said = run(node)
        assert said["failed"] == 0, f"failures in {said}"
        counts = said["passed"] - paths, said["not_tested"]
        return counts == (passed, untested) or NotYet(f"{said}")
    wait_until(are_right, PATIENCE_S, f"{passed} checks of pods to pass")


def failures(said):
    return sorted(failure["what"] for failure in said["failures"])


def addresses(node):
    return [pod["ip"] for pod in node.json("weftctl", "pods", "-o", "json")["pods"]]


def check_service(web, db, paths):
    """A pod's port stands in for the Service, and a file for the name server."""
    def in_kubernetes(port, hosts):
        script = f"echo {hosts} >/tmp/hosts; mount --bind /tmp/hosts /etc/hosts; exec \"$@\""
        return run(web, "unshare", "--mount", "sh", "-ec", script, "sh", "env",
                   f"KUBERNETES_SERVICE_HOST={db.address}", f"KUBERNETES_SERVICE_PORT={port}",
                   "RES_OPTIONS=timeout:1 attempts:1")
    with traffic.new_socket(db, False, socket.SOCK_STREAM) as server:
        server.bind(("", 443))
        server.listen()
        said = in_kubernetes(443, f"{db.address} kubernetes.default.svc")
        assert said["passed"] == paths + 6 + 2, f"checks in {said}"
        dns, service = failures(in_kubernetes(444, ""))
    assert "cannot resolve" in dns and "does not reach the Service" in service, f"{dns}; {service}"
    text = web.node.run("env", "KUBERNETES_SERVICE_HOST=x", *CONFINE, *TEST[:3], check=False).stdout
    assert max(map(len, text.splitlines())) <= 80, f"long lines: {text}"
    words = web.node.run("sh", "-c", 'kubectl() { printf "%s\\n" "$@"; }; ' +
                         text[text.index("kubectl"):text.index("</dev/null")])
    spec = json.loads(words.split("--overrides=")[1].splitlines()[0])["spec"]
    assert spec["nodeName"] == "n1", "the node of the short-lived pod"
    step("a Service and its name are tried, and the agent's container names a command")


def check_tcp(nodes, db):
    """n3 has no pod. The agents' own probes may find these faults too, but need not."""
    n1, n2, n3 = nodes

    def must_lose(*places):
        said = run(n1)
        print(*failures(said), sep="\n")
        assert ([what.split(" (")[0] for what in failures(said) if "from a pod" in what] ==
                list(places)), f"the losers in {said}"
        return said
    with firewall(n2, "input", "tcp dport 9 drop; udp dport 9 drop"), \
            firewall(n3, "input", "tcp dport 9 reject; udp dport 9 reject"), \
            traffic.new_socket(db, False, socket.SOCK_STREAM) as server:
        server.bind(("", 9))
        server.listen()
        assert "only pings" in str(must_lose()["notes"]), "nodes with a firewall"
    with firewall(n2, "forward", "meta l4proto tcp meta length > 1400 drop"):
        must_lose("a pod on n2")
    with firewall(n1, "input", TCP_IN_TUNNEL):
        must_lose("a pod on n2", "n2", "n3")
    with firewall(n2, "input", "udp dport 6785 numgen random mod 100 < 30 drop"):
        must_lose("a pod on n2", "n2")
    step("lost TCP data, lost TCP and 30 % of loss are found; a host firewall is no failure")


def check_ends(n1, n2):
    before = addresses(n1), n1.weft_links()

    def is_ended_in_the_middle(sig):
        with n1.popen(*TEST, stdout=subprocess.PIPE,
                      preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL)) as process:
            wait_until(lambda: addresses(n1) != before[0] or process.poll() is not None,
                       PATIENCE_S, "the test's pod")
            if process.returncode is None:
                os.killpg(process.pid, sig)
        return process.returncode == -sig
    with firewall(n2, "forward", "icmp type echo-request drop"):
        for sig in (signal.SIGINT, signal.SIGKILL):
            wait_until(lambda sig=sig: is_ended_in_the_middle(sig), PATIENCE_S, sig.name)
            wait_until(lambda: (addresses(n1), n1.weft_links()) == before, PATIENCE_S,
                       f"address and link to go after {sig.name}")
    step("Ctrl-C and kill -9 leave no address and no link")


def check_ipv6():
    with dual.DualCluster(2, dual.FLAGS) as cluster:
        n1, n2 = cluster.nodes
        near, far = cluster.attach_pods(1)
        dual.reach(near, far.address6)
        wait_counts(n1, 6, 8, 0)
        for node, port, sender in (n1, "9", "pod"), (n1, "icmp", "pod"), (n2, "9", "node"):
            said = trace(node, [near.address6, far.address6, port], "arrives")
            assert (said["from"]["type"], said["verdict"]) == (sender, "arrives"), f"{said}"
    step("test and trace send IPv6, too")


def test_test_pods():
    check_ipv6()
    with Cluster(3) as cluster:
        n1, n2, _ = cluster.nodes
        n1.run("weftctl", "status", "--wait", PATIENCE_S, timeout_s=2 * PATIENCE_S)
        paths = wait_until(lambda: count_paths(n1), PATIENCE_S, "all paths to be measured")
        wait_counts(n1, paths, 4, 4)
        assert addresses(n1) == [], "addresses after a test"
        shut, db = n2.add_pod("shut", app="shut"), n2.add_pod("db", app="db")
        load_policies(cluster.nodes, [policy("shut", {"app": "shut"}, [])])
        wait_counts(n1, paths, 6, 2)
        step(f"nodes and an open pod are reached, and {shut.name} is left alone")
        with firewall(n2, "forward", "meta length > 1400 drop"):
            said = run(n1)
            assert failures(said) == [f"a pod on n2 ({db.address}) does not answer 1450 "
                                      "bytes from a pod on n1"], "the failures"
            traced = n1.run("sh", "-c", said["failures"][0]["next"] + "; wait", check=False).stdout
            assert "meta length > 1400 drop" in traced, f"the rule is not named: {traced}"
        with firewall(n2, "forward", f"ip daddr {db.address} drop"):
            said = run(n1)
            assert said["failed"] == 2, f"failures in {said}"
            traced = n1.run("sh", "-c", said["failures"][0]["next"] + "; wait", check=False).stdout
            assert "inet fw gate" in " ".join(traced.split()), f"the rule is not named: {traced}"
        step("a forward chain that drops large packets, or all, is found")
        said = run(n1, *CONFINE)
        assert [f["next"] for f in said["failures"]] == ["sudo weftctl test --pods"], "advice"
        web = n1.add_pod("web")
        web.sysctl("net/ipv4/ping_group_range", "0 0")
        assert run(web, *CONFINE)["passed"] == paths + 6, "checks from inside a pod"
        step("it runs in a pod without CAP_SYS_ADMIN and CAP_NET_RAW")
        check_service(web, db, paths)
        check_ends(n1, n2)
        check_tcp(cluster.nodes, db)
