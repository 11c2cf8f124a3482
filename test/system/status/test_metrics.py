# SPDX-License-Identifier: Apache-2.0
"""Each number of /metrics moves with what it counts, and another host can read them but not the
page. test_prometheus.py has the faults that take long, and the judgement of promtool."""

import os
import re

import pytest

from wefttest import SOURCE, Cluster, step, traffic
from wefttest.shared.status_metrics import OPEN, get, scrape, wait_samples

pytestmark = [pytest.mark.root, pytest.mark.release, pytest.mark.cores(0.25)]

FOREIGN = "172.30.0.9"
SEND = """import socket, sys
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.bind((sys.argv[1], 0))
for i in range(7):
    s.sendto(bytes(int(sys.argv[3])), (sys.argv[2], 9))
"""


def check_at_rest(cluster, node):
    status = node.agent.status()
    have = wait_samples(cluster, node, {
        "weft_ready": 1, "weft_peers{state=alive}": 1, "weft_peers{state=unheard}": 0,
        "weft_leader{state=alive}": 1, "weft_blocks{state=owned}": 8,
        "weft_blocks{state=free}": 16376, "weave_max_ips": 2**20, "weft_kernel_refused": 0,
        "weave_ipam_unreachable_percentage": 0, "weave_connections{state=established}": 1,
        "weft_ledger_version": lambda n: n > 2, "weft_kernel_wanted": lambda n: n > 10,
        "weft_paths{state=reachable}": 1, "weft_verdict{code=well}": 0,
        "weft_path_rtt_seconds_sum": lambda s: s > 0, "process_cpu_seconds_total": lambda s: s > 0,
        "process_resident_memory_bytes": lambda n: 0.5 < n / 1024 / node.agent.rss_kib() < 2})
    assert f"weft_build_info{{version={status['agent_version']}}}" in have, "the version"
    assert not [series for series in have if "peer=" in series], "a series names a peer"
    page = "docs/reference/metrics.md"
    with open(os.path.join(SOURCE, page), encoding="utf-8") as f:
        rows = [re.findall(r"`(\w+)`", line) for line in f if line.startswith("| `")]
    scraped = {(re.sub(r"(_bucket|_sum|_count)?({.*)?$", "", series),
                frozenset(re.findall(r"(\w+)=", series)) - {"le"}) for series in have}
    assert scraped - {(name, frozenset(labels)) for name, *labels in rows} == set(), (
        f"families with their labels that {page} lacks")
    step(f"{len(have)} series at rest")
    return have


def check_pods(cluster, node, before):
    pods = cluster.attach_pods(1)
    gone = node.pod("gone").attach()
    assert gone.cni("ADD")[0] != 0, "a second ADD succeeds"
    gone.remove()
    counts = {"add,result=ok": 2, "add,result=error": 1, "del,result=ok": 1, "del,result=error": 0}
    wait_samples(cluster, node, {
        **{f"weft_cni_seconds_count{{command={which}}}": n for which, n in counts.items()},
        "weft_cni_seconds_sum{command=add,result=ok}": lambda s: 0.0001 < s < 60,
        "weft_addresses{state=used}": 1, "weave_ips{state=local-used}": 1,
        "weft_addresses{state=quarantined}": 1,
        "weft_addresses{state=free}": before["weft_addresses{state=free}"] - 2})
    step("pods")
    return pods


def check_packets(cluster, node, pod, far):
    def passed(*options):
        before = scrape(cluster, node)
        assert traffic.ping(pod, far.address, 5, *options) is None, "a ping"
        after = scrape(cluster, node)
        return [after[series] - before[series] for series in (
            "weft_tunnel_bytes_total{direction=in}", "weft_tunnel_bytes_total{direction=out}")]
    assert min(passed("-s", "20000")) >= 20000, "the tunnel's bytes"
    far.nft("add table inet deaf\nadd chain inet deaf input "
            "{ type filter hook input priority 0; policy drop; }")
    before = scrape(cluster, node)["weft_tunnel_bytes_total{direction=out}"]
    pod.run("python3", "-c", SEND, pod.address, far.address, 5000)
    wait_samples(cluster, node,
                 {"weft_tunnel_bytes_total{direction=out}": lambda n: n >= before + 35000})
    pod.ip(f"addr add {FOREIGN}/32 dev eth0")
    pod.run("python3", "-c", SEND, FOREIGN, far.address, 100)
    node.ip("link del weft-vx")
    wait_samples(cluster, node, {"weft_repairs_total{object=tunnel}": 1,
                                 "weft_dropped_packets_total{reason=spoofed}": 7,
                                 "weft_dropped_packets_total{reason=forged}": 0,
                                 "weft_tunnel_bytes_total{direction=out}": lambda n: n < before})
    wait_samples(cluster, node, {"weft_log_lines_total{level=warn}": lambda n: n > 0 and n == len(
        re.findall(r"^\S+ warn ", node.agent.log_text(), re.M))})
    step("bytes, drops, repairs and log lines")


def check_restart(cluster, node, other):
    node.agent.kill()
    wait_samples(cluster, other, {"weave_connection_terminations_total": lambda n: n > 0,
                                  "weave_connections{state=established}": 0})
    node.agent.start(*node.agent.options, "--path-metrics=on", "--open-forward=off")
    wait_samples(cluster, node, {"weft_dropped_packets_total{reason=spoofed}": 7,
                                 f"weft_peer_path{{peer={other.name},state=reachable}}": 1,
                                 f"weft_peer_rtt_seconds{{peer={other.name}}}": lambda s: s > 0})
    node.nft("add table inet firewall\nadd chain inet firewall forward "
             "{ type filter hook forward priority 0; policy drop; }")
    wait_samples(cluster, node, {
        "weft_verdict{code=firewall}": 2,
        f"weft_fault{{code=firewall,culprit={node.name},effect=these pods reach no other pod}}": 1})
    step("a restart, --path-metrics, a FORWARD chain that drops")


def test_metrics():
    with Cluster(2, flags=(OPEN,)) as cluster:
        n1, n2 = cluster.nodes
        for path in "/", "/status.json":
            status = get(cluster.router, n2.address, 6786, path, "127.0.0.1:6786")[0]
            assert 400 <= status < 500, f"another host gets {path} with the status {status}"
        far, pod = check_pods(cluster, n2, check_at_rest(cluster, n2))
        check_packets(cluster, n2, pod, far)
        check_restart(cluster, n2, n1)
