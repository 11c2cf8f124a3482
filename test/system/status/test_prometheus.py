# SPDX-License-Identifier: Apache-2.0
"""Debian's Prometheus scrapes three agents with the files of deploy/monitoring. A firewall rule on
one node fires one alert, with the cause and that node, within two minutes, and the fix ends it.
promtool accepts each agent's metrics, and each query of the dashboard has data."""

import json
import math
import os
import shutil
import subprocess
import tempfile
import time
import urllib.parse

import pytest

from wefttest import SOURCE, Cluster, NotYet, Skip, step, wait_until
from wefttest.layout import UNDERLAY
from wefttest.shared.status_metrics import OPEN, get, wait_samples
from wefttest.verdicts import TUNNEL, firewall, wait_whole

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.cores(0.25),
              pytest.mark.time_limit(500)]

SHIPPED = os.path.join(SOURCE, "deploy", "monitoring")
FIRES_S = 120
POLL_S = 3


def shipped(name):
    with open(os.path.join(SHIPPED, name), encoding="utf-8") as f:
        return f.read()


class Prometheus:
    """It runs on the router, and ends with the cluster."""

    def __init__(self, cluster, directory):
        self.place = cluster.router
        shutil.copy(os.path.join(SHIPPED, "alerts.yaml"), directory)
        with open(os.path.join(directory, "prometheus.yml"), "w", encoding="utf-8") as f:
            f.write(shipped("prometheus.yml").replace("192.0.2", UNDERLAY).replace(": node", ": n"))
        self.process = self.place.popen(
            "prometheus", f"--config.file={f.name}", f"--storage.tsdb.path={directory}/data",
            "--web.listen-address=127.0.0.1:9090", "--log.level=warn")

    def ask(self, path):
        """None while it starts."""
        status, body = get(self.place, "127.0.0.1", 9090, f"/api/v1/{path}")
        assert status in (0, 200, 503), f"{path}: {body}"
        return json.loads(body)["data"] if status == 200 else None

    def numbers(self, query):
        data = self.ask(f"query?query={urllib.parse.quote(query)}") or {"result": []}
        return [n for n in (float(row["value"][1]) for row in data["result"]) if math.isfinite(n)]

    def alerts(self):
        return [alert for alert in self.ask("alerts")["alerts"] if alert["state"] == "firing"]

    def wait(self, condition, what):
        return wait_until(condition, FIRES_S, what, [self.process], POLL_S)


def check_format(cluster):
    for node in cluster.nodes:
        done = subprocess.run(["promtool", "check", "metrics"], text=True, capture_output=True,
                              input=get(cluster.router, node.address, 6786, "/metrics")[1],
                              check=False)
        assert (done.returncode, done.stdout + done.stderr) == (0, ""), "promtool"
    step("promtool accepts the metrics")


def check_unreachable(prometheus, node):
    firewall(node, inbound=f"{TUNNEL} drop")
    begun = time.monotonic()
    alert = prometheus.wait(lambda: prometheus.alerts() or NotYet("none"), "an alert")[0]
    step(f"after {time.monotonic() - begun:.0f} s: {alert['annotations']}")
    assert (alert["annotations"]["summary"] == f"Weft: udp-blocked at {node.name}: pods of these "
              "nodes reach each other only by a relay, or not at all"), "the summary"
    said = node.run(*alert["annotations"]["run"].split(), check=False).stdout
    assert f"the firewall of {node.name} drops" in said, f"the alert's command says: {said}"


def check_dashboard(prometheus):
    panels = json.loads(shipped("dashboard.json"))["panels"]
    queries = [target["expr"].replace("$job", "weft").replace("$__rate_interval", "10m")
               for panel in panels for target in panel["targets"]]
    assert [query for query in queries if not prometheus.numbers(query)] == [], (
        "queries without data")
    step(f"{len(queries)} queries of {len(panels)} panels have data")


def test_prometheus():
    if not shutil.which("prometheus"):
        raise Skip("prometheus is not installed: run deploy/install-packages metrics once")
    with tempfile.TemporaryDirectory() as directory, \
            Cluster(3, flags=(OPEN, "--path-metrics=on")) as cluster:
        n1, _, n3 = cluster.nodes
        prometheus = Prometheus(cluster, directory)
        wait_whole(cluster.nodes)
        prometheus.wait(lambda: prometheus.numbers("sum(weft_ready)") == [3], "three scrapes")
        cluster.attach_pods(1)
        check_unreachable(prometheus, n3)
        check_format(cluster)
        check_dashboard(prometheus)
        firewall(n3)
        prometheus.wait(lambda: not prometheus.alerts(), "the end of the alert")
        assert prometheus.numbers("count(max_over_time(ALERTS{alertstate='firing'}[1h]))") == [1], (
            "alerts since the start")
        rules = prometheus.ask("rules")["groups"][0]["rules"]
        assert [rule for rule in rules if rule["health"] != "ok"] == [], "rules that fail"
        step("the fix ends the alert, and no other has fired")
        n1.agent.kill()
        wait_samples(cluster, n3, {"weft_peers{state=down}": 1, "weft_leader{state=missing}": 1,
                                   "weft_peers_longest_down_seconds": lambda s: s >= 5,
                                   "weft_verdict{code=leader-missing}": 2,
                                   "weave_connections{state=failed}": 1,
                                   "weave_ipam_unreachable_percentage": 0.024414})
        step("the numbers of NodeDown and Fault follow a dead leader")
