# SPDX-License-Identifier: Apache-2.0
"""A person without Kubernetes loads policies, labels namespaces, and learns why a connection is
refused: from the log, from `weftctl policy explain` and from the counters (policy.md 6)."""

import json
import re
import shutil
import subprocess

import pytest

from wefttest import Cluster, NotYet, step, traffic, wait_until
from wefttest.agent import stopped
from wefttest.shared.policy_policy_explain import attach, send, weftctl
from wefttest.traffic import Dial

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

POLICIES = """---
apiVersion: v1
kind: Namespace
metadata: {name: shop, labels: {tier: "1", audited: "on"}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: db-only, namespace: shop}
spec:
  podSelector:
    matchLabels: {app: db}
  ingress:
  - from:
    - podSelector: {matchLabels: {app: web}}
    ports:
    - port: sql
    - {port: 53, protocol: UDP}
---
kind: List
items:
- apiVersion: networking.k8s.io/v1
  kind: NetworkPolicy
  metadata: {name: closed, namespace: shop, resourceVersion: "7", annotations: {a: b}}
  spec:
    podSelector:
      matchExpressions: [{key: app, operator: In, values: [db, cache]}]
    policyTypes: [Ingress, Egress]
"""
MISTAKES = [
    ("port: sql", 'port: "80"', "stdin:6: spec.ingress[0].ports[0].port: expected a port's name"),
    ("port: 53", "port: 053", "stdin:17: '053' is an unusual number"),
    ('tier: "1"', "tier: 1", "metadata.labels.tier: expected a text in quotes, got the number 1"),
    ('"on"', "on", "audited: expected a text in quotes, got the boolean true"),
    ("  ingress:", "  ingres:", "spec.ingres: unknown field; did you mean 'ingress'?"),
    ("---\napiVersion: net", "apiVersion: net", "stdin:5: 'apiVersion' is given twice"),
    ("{a: b}", "{a: &x [b, b], c: [*x, *x]}", "'x' is used as an alias"),
    ("{a: b}", "[" * 100000, "too many levels"),
    ("{a: b}", "{a: b", "stdin:24: did not find expected"),
    ("Ingress, Egress", "Ingress, Out", "stdin:21: spec.policyTypes[1]: expected Ingress or"),
    ("    - port: sql\n", "    - port: 1\n" * 1100, "shop/db-only has too many peers or ports"),
    (POLICIES, "# the generator failed\n", "would remove all policies"),
]
NETLINK_NETFILTER = 12
METRICS = """import urllib.request
print(urllib.request.urlopen("http://127.0.0.1:6786/metrics").read().decode())"""


def explain(node, code, *words):
    return json.loads(weftctl(node, "policy", "explain", *words, "-o", "json", code=code))


def counters(node):
    listed = json.loads(weftctl(node, "policy", "list", "-o", "json"))
    return {"all": listed["refused_packets"],
            **{p["name"]: (p["allowed_packets"], p["refused_packets"]) for p in listed["policies"]}}


def refusals(node):
    return [line for line in node.agent.log_text().splitlines() if "-> refused" in line]


def check_mistakes(node):
    for right, wrong, words in MISTAKES:
        said = weftctl(node, "policy", "load", "-", stdin=POLICIES.replace(right, wrong), code=1)
        assert words in said, f"{wrong[:40]!r} gets: {said}"
    assert list(counters(node)) == ["all", "closed", "db-only"], "policies after mistakes"
    weftctl(node, "attach", "web", "--label", "app", code=2)
    weftctl(node, "attach", "web", "--port", "sql=tcp", code=2)
    weftctl(node, "policy", "explain", "web", "db", "tcp/0", code=2)
    weftctl(node, "policy", "explain", "web", "db", code=2)
    step("a file with a mistake is refused with its place, and changes nothing")


def check_counters(db, web, job):
    node, before = db.node, counters(db.node)
    send(web, db, [53] * 7)
    send(job, db, [53] * 20)
    send(db, web, [53] * 3)
    want = {"all": before["all"] + 23, "closed": (0, before["closed"][1] + 23),
            "db-only": (before["db-only"][0] + 7, before["db-only"][1] + 20)}
    wait_until(lambda: counters(node) == want or NotYet(f"{counters(node)}"), 20, f"{want}")
    text = node.run("python3", "-c", METRICS)
    samples = dict(line.split() for line in text.splitlines()
                   if line.startswith("weft_polic") or 'reason="policy"' in line)
    assert samples == {
        "weft_policies": "2", 'weft_dropped_packets_total{reason="policy"}': str(want["all"]),
        **{f'weft_policy_packets_total{{namespace="shop",policy="{name}",verdict="{verdict}"}}':
         str(want[name][i]) for name in ("closed", "db-only")
         for i, verdict in enumerate(("allowed", "refused"))}}, "/metrics"
    print(weftctl(node, "policy"))
    step("the counters add up, and /metrics has the same")
    if shutil.which("promtool"):
        done = subprocess.run(["promtool", "check", "metrics"], input=text, text=True,
                              capture_output=True, check=False)
        assert done.returncode == 0, f"exit status of promtool: {done.stdout}{done.stderr}"
        step("promtool accepts /metrics")
    else:
        step("skipped: promtool check metrics (Debian's package prometheus has the program)")


def check_log(db, job):
    traffic.assert_verdicts([], [Dial(job, db, "tcp/5432")], "from job")
    db.node.agent.wait_log(f"plain-job ({job.address}) to plain-db ({db.address}), tcp/5432: "
                           "ingress isolated by shop/closed and shop/db-only -> refused", 5)
    assert re.search(r"plain-db .* to plain-web .*udp/53: egress isolated by shop/closed, which "
                     r"allows nothing -> refused", "\n".join(refusals(db.node))), (
        "no line of egress")
    before = len(refusals(db.node))
    for _ in range(8):
        send(job, db, range(1000, 2000))
        counters(db.node)
    assert len(refusals(db.node)) - before <= 5, f"a scan floods the log: {refusals(db.node)}"
    step("a refusal is logged with both pods and the policies; a scan gets a few lines")


def netfilter_drops(node):
    """Messages that found a netfilter socket full."""
    rows = [line.split() for line in node.run("cat", "/proc/net/netlink").splitlines()[1:]]
    return sum(int(row[8]) for row in rows if int(row[1]) == NETLINK_NETFILTER)


def check_overflow(db, web):
    """A rule without a limit stands for the refusals of many chains."""
    node, before = db.node, netfilter_drops(db.node)
    node.nft("""table ip flood { chain early { type filter hook prerouting priority 0;
                                 udp dport 55 log group 6785 queue-threshold 1 drop; }; }""")

    def overflows():
        send(web, db, [55] * 20000)  # the socket holds about twice as many
        return netfilter_drops(node) > before

    def logs_again():
        send(web, db, [54])
        return any("plain-web" in line and "udp/54" in line for line in refusals(node))
    with stopped(node.agent):
        wait_until(overflows, 10, "the socket of nflog overflows")
    wait_until(logs_again, 20, "a refusal is logged after the overflow")
    step("the log goes on after the socket of nflog has overflowed")


def check_explain(nodes, db, web):
    wait_until(lambda: web.node.run("weftctl", "policy", "explain", "web", "db", "sql",
                                    check=False).returncode == 0, 30, "n2 to hear of db")
    for node in nodes:
        said = explain(node, 3, "job", "db", "5432")
        assert ((said["ingress"]["policies"], said["egress"]["reason"], said["to"]["node"]) ==
                (["shop/closed", "shop/db-only"], "not isolated", "n1")), f"{node.name}'s reason"
        said = explain(node, 0, web.address, "plain-db", "sql")
        assert ((said["port"], said["ingress"]["text"]) ==
                ("tcp/5432", "by shop/db-only, spec.ingress[0]")), f"{node.name}'s rule"
        explain(node, 0, "shop/web", "shop/db", "udp/53")
        weftctl(node, "policy", "explain", "shoe/web", "db", "53", code=1)
        explain(node, 3, "web", "db", "53")
        explain(node, 3, "web", "db", "icmp")
        explain(node, 0, "n1", "db", "22")
        explain(node, 0, db.node.address, "db", "22")
        explain(node, 3, "n2", "db", "22")
        assert explain(node, 3, "db", "203.0.113.9", "443")["to"]["type"] == "outside", "type"
    assert "has no port called" in weftctl(db.node, "policy", "explain", "db", "web", "sql", code=1), "a port that the receiver lacks"
    text = weftctl(db.node, "policy", "explain", "job", "db", "sql", code=3)
    print(text)
    assert "'weftctl policy load FILE'" in " ".join(text.split()), "no next step"
    print(weftctl(web.node, "policy", "explain", "web", "db", "sql"))
    step("explain gives the same reason on both nodes")


def check_second_interface(db, job):
    address = json.loads(weftctl(db.node, "attach", "db", "--ifname", "eth1", "-o", "json"))["ip"]
    assert (explain(db.node, 3, "job", address, "5432")["ingress"]["policies"] ==
            ["shop/closed", "shop/db-only"]), "the policies of a second interface"
    traffic.assert_verdicts([], [Dial(job, db, "tcp/5432", address)], "at a second interface")
    step("a second interface has the labels of the first")


def check_asking(db, job):
    n1, n2 = db.node, job.node
    words = job.address, db.address, "5432"
    with stopped(n1.agent):
        text = weftctl(n2, "policy", "explain", *words, code=1)
    print(text)
    assert "n1 decides, and its agent does not answer" in text, "a silent node"
    n1.agent.stop()
    n1.agent.start(*n1.agent.options, "--policy=off")
    traffic.wait_open(Dial(job, db, "tcp/5432"))
    wait_until(lambda: n2.run("weftctl", "policy", "explain", *words, check=False).returncode != 1,
               60, "n1 to answer")
    assert explain(n2, 0, *words)["ingress"]["reason"] == "not enforced", "n1's ingress"
    assert explain(n2, 0, db.address, "n2", "80")["egress"]["reason"] == "not enforced", "egress"
    print(weftctl(n2, "policy", "explain", *words))
    step("the node that enforces a direction is asked, and its silence is no verdict")


def test_policy_explain():
    with Cluster(2) as cluster:
        n1, n2 = cluster.nodes
        for node in cluster.nodes:
            print(weftctl(node, "policy", "load", "-", stdin=POLICIES), end="")
        db = attach(n1, "db", "--port", "sql=5432/tcp")
        job, web = attach(n2, "job"), attach(n2, "web")
        traffic.wait_open(Dial(web, db, "tcp/5432"))
        check_mistakes(n1)
        check_counters(db, web, job)
        check_log(db, job)
        check_explain(cluster.nodes, db, web)
        check_overflow(db, web)
        check_second_interface(db, job)
        weftctl(n1, "policy", "load", "/dev/null", "--yes")
        assert "no policies" in weftctl(n1, "policy"), "policies after an empty file"
        traffic.assert_verdicts([Dial(job, db)], [], "without policies")
        weftctl(n1, "policy", "load", "-", stdin=POLICIES)
        wait_until(lambda: "closed" in counters(n2), 30, "n2 to have the policies")
        check_asking(db, job)
