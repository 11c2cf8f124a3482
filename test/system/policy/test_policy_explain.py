# SPDX-License-Identifier: Apache-2.0
"""A person without Kubernetes loads policies, labels namespaces, and learns why a connection is
refused: from the log, from `weftctl policy explain` and from the counters (policy.md 6)."""

import re
import shutil
import subprocess

import pytest

from wefttest import Cluster, NotYet, wait_until
from wefttest.agent import stopped
from wefttest.policies import wait_enforcement
from wefttest.screens import masked_pods
from wefttest.traffic import Dial, assert_verdicts, send_datagrams, wait_open

pytestmark = pytest.mark.cores(0.25)

ALLOWED, FAILED, USAGE, REFUSED = 0, 1, 2, 3  # exit codes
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
MISTAKES = {
    "port-in-quotes": ("port: sql", 'port: "80"'),
    "octal": ("port: 53", "port: 053"),
    "number-as-label": ('tier: "1"', "tier: 1"),
    "boolean-as-label": ('"on"', "on"),
    "misspelt": ("  ingress:", "  ingres:"),
    "no-separator": ("---\napiVersion: net", "apiVersion: net"),
    "alias": ("{a: b}", "{a: &x [b, b], c: [*x, *x]}"),
    "too-deep": ("{a: b}", "[" * 100000),
    "unclosed": ("{a: b}", "{a: b"),
    "policy-type": ("Ingress, Egress", "Ingress, Out"),
    "too-many-ports": ("    - port: sql\n", "    - port: 1\n" * 1100),
    "empty": (POLICIES, "# the generator failed\n"),
}
NETLINK_NETFILTER = 12
METRICS = """import urllib.request
print(urllib.request.urlopen("http://127.0.0.1:6786/metrics").read().decode())"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(2) as made:
        weftctl(made.nodes[0], "policy", "apply", "--prune", "-", stdin=POLICIES)
        yield made


@pytest.fixture(scope="module")
def db(cluster):
    return attach(cluster.nodes[0], "db", "--port", "sql=5432/tcp")


@pytest.fixture(scope="module", autouse=True)
def job(cluster):
    return attach(cluster.nodes[1], "job")


@pytest.fixture(scope="module", autouse=True)
def web(cluster, db, job):
    pod = attach(cluster.nodes[1], "web")
    wait_open(Dial(pod, db, "tcp/5432"))
    wait_explained(pod.node, "web", "db", "sql")
    return pod


def weftctl(node, *words, code=0, stdin=None):
    """What a person reads, which must fit a terminal."""
    done = node.weftctl(*words, check=False, stdin=stdin)
    assert done.returncode == code, done
    assert [line for line in done.stdout.splitlines() if len(line) > 80] == []
    return done.stdout + done.stderr


def attach(node, name, *options):
    pod = node.pod(name)
    pod.address = node.weftctl_json("attach", name, "--namespace", "shop", "--label", f"app={name}",
                                    *options)["ip"]
    return pod


def explain(node, *words, code):
    return node.weftctl_json("policy", "explain", *words, code=code)


def wait_explained(node, *words):
    wait_until(lambda: node.weftctl("policy", "explain", *words, check=False).returncode != FAILED,
               60, f"{node.name} explains {words}")


def counters(node):
    listed = node.weftctl_json("policy", "list")
    return {"all": listed["refused_packets"],
            **{p["name"]: (p["allowed_packets"], p["refused_packets"]) for p in listed["policies"]}}


def metrics(node):
    return node.run("python3", "-c", METRICS)


def test_nftables_rules_name_their_policy(db):
    rules = db.node.run("nft", "list", "table", "inet", "weft").splitlines()
    assert any("tcp dport 5432" in rule and 'comment "shop/db-only: ' in rule for rule in rules)


def log_lines(node, *values):
    return [line for line in node.agent.log_text().splitlines() if all(v in line for v in values)]


def wait_logged(node, source, to, port):
    """Sends until the node logs the refusal. Returns that line without its time."""
    def logged():
        send_datagrams(source, to.address, [port])
        return log_lines(node, source.address, to.address, f"udp/{port}")
    return wait_until(logged, 60, "a refusal in the log")[0].split(" ", 1)[1]


def netfilter_drops(node):
    """Messages that found a netfilter socket full."""
    rows = [line.split() for line in node.run("cat", "/proc/net/netlink").splitlines()[1:]]
    return sum(int(row[8]) for row in rows if int(row[1]) == NETLINK_NETFILTER)


@pytest.mark.parametrize("mistake", MISTAKES)
def test_file_with_a_mistake_changes_nothing(db, screen, mistake):
    text = POLICIES.replace(*MISTAKES[mistake])
    screen(weftctl(db.node, "policy", "apply", "--prune", "-", stdin=text, code=FAILED))
    assert list(counters(db.node)) == ["all", "closed", "db-only"]


@pytest.mark.parametrize("line", ["attach web --label app", "attach web --port sql=tcp",
                                  "policy explain web db tcp/0", "policy explain web db"])
def test_bad_command_line_is_refused(db, line):
    weftctl(db.node, *line.split(), code=USAGE)


def test_counters_add_up_and_match_the_metrics(db, web, job):
    node, before = db.node, counters(db.node)
    for _ in range(7):  # The fast path would carry the later packets of one flow.
        send_datagrams(web, db.address, [53])
    send_datagrams(job, db.address, [53] * 20)
    send_datagrams(db, web.address, [53] * 3)
    want = {"all": before["all"] + 23, "closed": (0, before["closed"][1] + 23),
            "db-only": (before["db-only"][0] + 7, before["db-only"][1] + 20)}
    wait_until(lambda: counters(node) == want or NotYet(counters(node)), 30, f"{want}")
    samples = dict(line.split() for line in metrics(node).splitlines()
                   if line.startswith("weft_polic") or 'reason="policy"' in line)
    assert samples == {
        "weft_policies": "2", 'weft_dropped_packets_total{reason="policy"}': str(want["all"]),
        **{f'weft_policy_packets_total{{namespace="shop",policy="{name}",verdict="{verdict}"}}':
           str(want[name][i]) for name in ("closed", "db-only")
           for i, verdict in enumerate(("allowed", "refused"))}}
    assert "db-only" in node.weftctl("policy")
    if shutil.which("promtool"):  # of Debian's package prometheus
        subprocess.run(["promtool", "check", "metrics"], input=metrics(node), text=True, check=True)


def test_refusal_is_logged_with_pods_and_policies(db, web, job, screen):
    assert_verdicts([], [Dial(job, db, "tcp/5432")])
    screen(masked_pods(wait_logged(db.node, job, db, 53)), "ingress")
    screen(masked_pods(wait_logged(db.node, db, web, 53)), "egress")


def test_scan_does_not_flood_the_log(db, job):
    before = len(log_lines(db.node, job.address))
    for _ in range(8):
        send_datagrams(job, db.address, range(1000, 2000))
        counters(db.node)  # the agent has had its turn
    assert len(log_lines(db.node, job.address)) - before <= 5


@pytest.mark.parametrize("number", [0, 1], ids=["n1", "n2"])
def test_every_node_explains_alike(cluster, db, web, number):
    node = cluster.nodes[number]
    said = explain(node, "job", "db", "5432", code=REFUSED)
    assert said["ingress"]["policies"] == ["shop/closed", "shop/db-only"]
    assert (said["egress"]["reason"], said["to"]["node"]) == ("not isolated", "n1")
    said = explain(node, web.address, "plain-db", "sql", code=ALLOWED)
    assert (said["port"], said["ingress"]["policies"]) == ("tcp/5432", ["shop/db-only"])
    assert "spec.ingress[0]" in said["ingress"]["text"]
    assert explain(node, "db", "203.0.113.9", "443", code=REFUSED)["to"]["type"] == "outside"
    for line, code in (("shop/web shop/db udp/53", ALLOWED), ("shoe/web db 53", FAILED),
                       ("web db 53", REFUSED), ("web db icmp", REFUSED), ("n1 db 22", ALLOWED),
                       (f"{db.node.address} db 22", ALLOWED), ("n2 db 22", REFUSED)):
        explain(node, *line.split(), code=code)


@pytest.mark.parametrize("line, code", [
    ("web db sql", ALLOWED), ("job db sql", REFUSED), ("db web sql", FAILED)])
def test_explanation_for_a_person(db, screen, line, code):
    text = weftctl(db.node, "policy", "explain", *line.split(), code=code)
    screen(re.sub(r"ADDRESS +", "ADDRESS ", masked_pods(text)))


def test_log_goes_on_after_an_overflow(db, web):
    """A rule without a limit stands for the refusals of many chains."""
    node, before = db.node, netfilter_drops(db.node)
    node.nft("""table ip flood { chain early { type filter hook prerouting priority 0;
                                 udp dport 55 log group 6785 queue-threshold 1 drop; }; }""")

    def overflows():
        send_datagrams(web, db.address, [55] * 20000)  # the socket holds about twice as many
        return netfilter_drops(node) > before
    with stopped(node.agent):
        wait_until(overflows, 30, "the socket of nflog overflows")
    assert "plain-web" in wait_logged(node, web, db, 54)
    node.nft("delete table ip flood")


def test_second_interface_has_the_labels_of_the_first(db, job):
    address = db.node.weftctl_json("attach", "db", "--ifname", "eth1")["ip"]
    said = explain(db.node, "job", address, "5432", code=REFUSED)
    assert said["ingress"]["policies"] == ["shop/closed", "shop/db-only"]
    assert_verdicts([], [Dial(job, db, "tcp/5432", address)])


def test_empty_file_removes_the_policies(db, job, screen):
    weftctl(db.node, "policy", "apply", "--prune", "/dev/null", "--yes")
    screen(weftctl(db.node, "policy"))
    assert_verdicts([Dial(job, db)], [])
    weftctl(db.node, "policy", "apply", "--prune", "-", stdin=POLICIES)
    wait_until(lambda: "closed" in counters(job.node), 30, "n2 to have the policies")
    wait_enforcement(db.node)


def test_silence_of_the_enforcing_node_is_no_verdict(db, job, screen):
    with stopped(db.node.agent):
        text = weftctl(job.node, "policy", "explain", job.address, db.address, "5432", code=FAILED)
    screen("\n".join(line for line in text.splitlines() if "n1" in line and db.address not in line))


def test_node_without_enforcement_says_so(db, job):
    words = job.address, db.address, "5432"
    db.node.agent.restart(*db.node.agent.options_with("--policy=off"))
    wait_open(Dial(job, db, "tcp/5432"))
    wait_explained(job.node, *words)
    assert explain(job.node, *words, code=ALLOWED)["ingress"]["reason"] == "not enforced"
    said = explain(job.node, db.address, db.node.name, "80", code=ALLOWED)
    assert said["egress"]["reason"] == "not enforced"
    weftctl(job.node, "policy", "explain", *words)
