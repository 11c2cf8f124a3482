# SPDX-License-Identifier: Apache-2.0
"""Each number of /metrics moves with what it counts. test_prometheus.py has the faults that take
long, and the judgement of promtool."""

import pathlib
import re

import pytest

from wefttest import SOURCE, Cluster, traffic
from wefttest.firewalls import temporary_chain
from wefttest.metrics import OPEN, scrape, wait_samples

pytestmark = [pytest.mark.story, pytest.mark.unsanitized, pytest.mark.cores(0.15)]

FOREIGN = "172.30.0.9"
DATAGRAMS = 7
BYTES_IN, BYTES_OUT = (f"weft_tunnel_bytes_total{{direction={way}}}" for way in ("in", "out"))
SPOOFED = "weft_dropped_packets_total{reason=spoofed}"


@pytest.fixture(scope="module")
def cluster():
    with Cluster(2, flags=[OPEN]) as made:
        yield made


@pytest.fixture
def node(cluster):
    return cluster.nodes[1]


def send(pod, source, target, size):
    with traffic.udp_socket(pod, target) as sock:
        sock.bind((source, 0))
        for _ in range(DATAGRAMS):
            sock.sendto(bytes(size), (target, 9))


def test_numbers_at_rest(cluster, node):
    have = wait_samples(cluster, node, {
        "weft_ready": 1, "weft_peers{state=alive}": 1, "weft_peers{state=unheard}": 0,
        "weft_leader{state=alive}": 1, "weft_blocks{state=owned}": 8,
        "weft_blocks{state=free}": 16376, "weave_max_ips": 2**20, "weft_kernel_refused": 0,
        "weave_ipam_unreachable_percentage": 0, "weave_connections{state=established}": 1,
        "weft_ledger_version": lambda n: n > 2, "weft_kernel_wanted": lambda n: n > 10,
        "weft_paths{state=reachable}": 1, "weft_verdict{code=well}": 0,
        "weft_path_rtt_seconds_sum": lambda s: s > 0, "process_cpu_seconds_total": lambda s: s > 0,
        "process_resident_memory_bytes": lambda n: 0.5 < n / 1024 / node.agent.rss_kib() < 2})
    assert f"weft_build_info{{version={node.agent.status()['agent_version']}}}" in have
    assert [series for series in have if "peer=" in series] == []


def test_manual_has_each_family_with_its_labels(cluster, node):
    lines = pathlib.Path(SOURCE, "docs/reference/metrics.md").read_text("utf-8").splitlines()
    rows = [re.findall(r"`(\w+)`", line) for line in lines if line.startswith("| `")]
    scraped = {(re.sub(r"(_bucket|_sum|_count)?({.*)?$", "", series),
                frozenset(re.findall(r"(\w+)=", series)) - {"le"})
               for series in scrape(cluster, node)}
    assert scraped
    assert scraped <= {(name, frozenset(labels)) for name, *labels in rows}


def test_cni_calls_and_addresses_are_counted(cluster, node):
    free = scrape(cluster, node)["weft_addresses{state=free}"]
    cluster.attach_pods(1)
    gone = node.add_pod("gone")
    assert gone.cni("ADD")[0] != 0
    gone.remove()
    counts = {"add,result=ok": 2, "add,result=error": 1, "del,result=ok": 1, "del,result=error": 0}
    wait_samples(cluster, node, {
        **{f"weft_cni_seconds_count{{command={which}}}": n for which, n in counts.items()},
        "weft_cni_seconds_sum{command=add,result=ok}": lambda s: 0.0001 < s < 60,
        "weft_addresses{state=used}": 1, "weave_ips{state=local-used}": 1,
        "weft_addresses{state=quarantined}": 1, "weft_addresses{state=free}": free - 2})


def test_bytes_of_the_tunnel_are_counted_by_direction(cluster, node):
    pod, far = node.pods["n2-a"], cluster.nodes[0].pods["n1-a"]
    before = scrape(cluster, node)
    assert traffic.ping(pod, far.address, 30, "-s", "20000") is None
    after = scrape(cluster, node)
    assert min(after[series] - before[series] for series in (BYTES_IN, BYTES_OUT)) >= 20000
    with temporary_chain(far, "input", "policy drop"):
        send(pod, pod.address, far.address, 5000)
        wait_samples(cluster, node, {BYTES_OUT: lambda n: n >= after[BYTES_OUT] + DATAGRAMS * 5000})


def test_drops_repairs_and_warnings_are_counted(cluster, node):
    """The repair also makes the agent read the drop counters, which it otherwise does each
    minute."""
    pod = node.pods["n2-a"]
    pod.ip(f"addr add {FOREIGN}/32 dev eth0")
    send(pod, FOREIGN, cluster.nodes[0].pods["n1-a"].address, 100)
    node.ip("link del weft-vx")
    wait_samples(cluster, node, {
        SPOOFED: DATAGRAMS, "weft_dropped_packets_total{reason=forged}": 0,
        "weft_repairs_total{object=tunnel}": 1, BYTES_OUT: lambda n: n < 20000,
        "weft_log_lines_total{level=warn}":
            lambda n: 0 < n == node.agent.log_text(True).count("Z warn ")})


def test_ended_connections_are_counted(cluster, node):
    node.agent.kill()
    wait_samples(cluster, cluster.nodes[0], {
        "weave_connection_terminations_total": lambda n: n > 0,
        "weave_connections{state=established}": 0})


def test_drops_outlive_a_restart_and_path_metrics_name_peers(cluster, node):
    node.agent.start(*node.agent.options_with("--path-metrics=on", "--open-forward=off"))
    wait_samples(cluster, node, {SPOOFED: DATAGRAMS, "weft_peer_path{peer=n1,state=reachable}": 1,
                                 "weft_peer_rtt_seconds{peer=n1}": lambda s: s > 0})


def test_fault_has_its_code_culprit_and_effect(cluster, node, screen):
    with temporary_chain(node, "forward", "policy drop"):
        have = wait_samples(cluster, node, {"weft_verdict{code=firewall}": 2})
    screen("\n".join(f"{series} {value:g}" for series, value in have.items()
                     if series.startswith("weft_fault{code=firewall,")))
