# SPDX-License-Identifier: Apache-2.0
"""Debian's Prometheus scrapes three agents with the files of deploy/monitoring. A firewall rule on
one node fires one alert, with the cause and that node, and the fix ends it."""

import json
import math
import pathlib
import shutil
import subprocess
import urllib.parse

import pytest

from wefttest import SOURCE, Cluster, metrics, wait_until, web
from wefttest.layout import UNDERLAY
from wefttest.verdicts import TUNNEL, firewall, wait_whole

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.cores(0.1)]

SHIPPED = pathlib.Path(SOURCE, "deploy", "monitoring")
WAIT_S = 240  # an alert should fire within half of this
POLL_S = 3


class Prometheus:
    """It runs on the router, and ends with the cluster."""

    def __init__(self, cluster, directory):
        self.place = cluster.router
        shutil.copy(SHIPPED / "alerts.yaml", directory)
        config = directory / "prometheus.yml"
        config.write_text((SHIPPED / config.name).read_text("utf-8")
                          .replace("192.0.2", UNDERLAY).replace(": node", ": n"), "utf-8")
        self.process = self.place.popen(
            "prometheus", f"--config.file={config}", f"--storage.tsdb.path={directory}/data",
            "--web.listen-address=127.0.0.1:9090", "--log.level=warn")

    def ask(self, path):
        """None while it starts."""
        try:
            response = web.get(self.place, f"/api/v1/{path}", port=9090)
        except ConnectionError:
            return None
        assert response.status in (200, 503), response.body
        return json.loads(response.body)["data"] if response.status == 200 else None

    def numbers(self, query):
        data = self.ask(f"query?query={urllib.parse.quote(query)}") or {"result": []}
        return [n for n in (float(row["value"][1]) for row in data["result"]) if math.isfinite(n)]

    def alerts(self):
        return [alert for alert in self.ask("alerts")["alerts"] if alert["state"] == "firing"]

    def wait(self, condition, what):
        return wait_until(condition, WAIT_S, what, [self.process], POLL_S)


@pytest.fixture(scope="module")
def cluster():
    if not shutil.which("prometheus"):
        pytest.skip("prometheus is not installed: run "
                    "deploy/packaging/install-packages metrics once")
    with Cluster(3, flags=(metrics.OPEN, "--path-metrics=on")) as made:
        yield made


@pytest.fixture(scope="module")
def prometheus(cluster, tmp_path_factory):
    server = Prometheus(cluster, tmp_path_factory.mktemp("prometheus"))
    wait_whole(cluster.nodes)
    server.wait(lambda: server.numbers("sum(weft_ready)") == [3], "three scrapes")
    cluster.attach_pods(1)
    return server


def test_alert_names_cause_node_and_effect(cluster, prometheus):
    n3 = cluster.nodes[2]
    firewall(n3, inbound=f"{TUNNEL} drop")
    alert = prometheus.wait(prometheus.alerts, "an alert")[0]
    labels, notes = alert["labels"], alert["annotations"]
    assert (labels["code"], labels["culprit"]) == ("udp-blocked", "n3")
    for name in ("code", "culprit", "effect"):
        assert labels[name] in notes["summary"]
    status = json.loads(n3.run(*notes["run"].split(), "-o", "json", check=False).stdout)
    assert (status["code"], status["faults"][0]["node"]) == ("udp-blocked", "n3")


def test_promtool_accepts_the_metrics(cluster):
    for node in cluster.nodes:
        text = metrics.fetch(cluster, node)
        done = subprocess.run(["promtool", "check", "metrics"], input=text, text=True,
                              capture_output=True, check=False)
        assert text
        assert (done.returncode, done.stdout + done.stderr) == (0, "")


def test_each_query_of_the_dashboard_has_data(prometheus):
    panels = json.loads((SHIPPED / "dashboard.json").read_bytes())["panels"]
    queries = [target["expr"].replace("$job", "weft").replace("$__rate_interval", "10m")
               for panel in panels for target in panel["targets"]]
    assert [query for query in queries if not prometheus.numbers(query)] == []


def test_fix_ends_the_alert_and_no_other_has_fired(cluster, prometheus):
    firewall(cluster.nodes[2])
    prometheus.wait(lambda: not prometheus.alerts(), "the end of the alert")
    assert prometheus.numbers("count(max_over_time(ALERTS{alertstate='firing'}[1h]))") == [1]
    rules = prometheus.ask("rules")["groups"][0]["rules"]
    assert [rule for rule in rules if rule["health"] != "ok"] == []


def test_numbers_follow_a_dead_leader(cluster):
    """The alerts NodeDown and Fault use them."""
    n1, _, n3 = cluster.nodes
    n1.agent.kill()
    metrics.wait_samples(cluster, n3, {
        "weft_peers{state=down}": 1, "weft_leader{state=missing}": 1,
        "weft_peers_longest_down_seconds": lambda s: s >= 5, "weft_verdict{code=leader-missing}": 2,
        "weave_connections{state=failed}": 1, "weave_ipam_unreachable_percentage": 0.024414})
