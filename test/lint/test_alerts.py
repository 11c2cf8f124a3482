# SPDX-License-Identifier: Apache-2.0
"""deploy/monitoring under `promtool test rules`. Each story changes some series of a healthy
cluster, and names all alerts that fire in its 40 minutes, with the minute by which they must."""

import json
import os
import re
import shutil

import pytest

from wefttest import SOURCE, lint

pytestmark = pytest.mark.slow

SHIPPED = os.path.join(SOURCE, "deploy", "monitoring")
MINUTES, NODES, MANY = 40, range(1, 4), range(1, 13)
RULES = os.path.join(SHIPPED, "alerts.yaml")
UP, READY, VERSION, DOWN = ("up{}", "weft_ready{}", "weft_ledger_version{}",
                            "weft_peers_longest_down_seconds{}")
FREE, OWNED = 'weft_blocks{state="free"}', 'weft_blocks{state="owned"}'
REPAIRS, MEMORY = 'weft_repairs_total{object="route"}', "process_resident_memory_bytes{}"
ADDS = 'weft_cni_seconds_count{command="add"}'
FAST_ADDS = 'weft_cni_seconds_bucket{command="add",le="0.5"}'
SPOOFED, FORGED, REFUSED = (f'weft_dropped_packets_total{{reason="{reason}"}}'
                            for reason in ("spoofed", "forged", "policy"))
WELL = 'weft_verdict{code="well"}'
# A value is a number, None for no sample, or a function of the minute that gives one of these.
HEALTHY = {UP: 1, READY: 1, VERSION: lambda t: 10 + 4 * t, DOWN: 0, WELL: 0, FREE: 900,
           OWNED: 100, REPAIRS: 0, MEMORY: 8e6, ADDS: lambda t: 4 * t, FAST_ADDS: lambda t: 4 * t,
           SPOOFED: 5000, REFUSED: lambda t: 900 * t}


def value_at(value, minute):
    return value(minute) if callable(value) else value


def during(first, end, changes, else_=HEALTHY):
    """These changes, from one minute to another."""
    return {**else_, **{series: lambda t, series=series, value=value: value_at(
        value if first <= t < end else else_.get(series), t) for series, value in changes.items()}}


def from_5(changes):
    return during(5, MINUTES + 1, changes)


def says(*faults):
    """The lines of a status, each as "code culprit"."""
    return {WELL: None, f'weft_verdict{{code="{faults[0].split()[0]}"}}': 2,
            **{'weft_fault{code="%s",culprit="%s",effect="harm"}' % tuple(fault.split()): position
               for position, fault in enumerate(faults, 1)}}


def warns(code):
    return {WELL: None, f'weft_verdict{{code="{code}"}}': 0}


AWAY = {**dict.fromkeys(HEALTHY), UP: 0}
STARTING = {READY: 0, VERSION: 0, FREE: None, OWNED: None, SPOOFED: None,
            MEMORY: 3e8, REPAIRS: 900}


def restarted(minute):
    """Away for 2 minutes, and not well for one more sample. Its peers always miss some node."""
    return during(minute + 2, minute + 2.5, {**STARTING, **says(f"cut-off n{minute // 2}")},
                  during(minute, minute + 2, AWAY, {**HEALTHY, DOWN: 110}))


def started(minute):
    """The image takes 3 minutes, the ledger 1 more, and then 100 pods wait a second each."""
    life = {**HEALTHY, ADDS: lambda t: 100 * (t > minute + 4), FAST_ADDS: 0}
    life = during(minute + 3, minute + 4, STARTING, life)
    return during(0, minute, dict.fromkeys(HEALTHY), during(minute, minute + 3, AWAY, life))


def on(nodes, life, others=HEALTHY, of=NODES):
    return {number: life if number in nodes else others for number in of}


MISSES = from_5({DOWN: lambda t: 60 * (t - 5), **says("down n2")})
NO_LEADER = says("leader-missing n1")
# (story, {node: its series}, minute, "alert instance" or "alert code culprit" of each alert)
STORIES = [
    ("a rolling upgrade", {n: restarted(2 * n) for n in MANY}, 0, []),
    ("a cluster starts", {n: started(0) for n in NODES}, 0, []),
    ("nodes join", {1: HEALTHY, 2: started(10), 3: started(13)}, 0, []),
    ("a cause and its symptom", on(NODES, from_5(says("ip-rule n2", "cut-off n2"))), 6,
     ["Fault ip-rule n2"]),
    ("two causes", on(NODES, from_5(says("firewall n2", "disk-full n3"))), 6,
     ["Fault firewall n2", "Fault disk-full n3"]),
    ("only the others know the cause",
     on([2], from_5(says("cut-off n2")), from_5(says("duplicate-address n2"))), 6,
     ["Fault duplicate-address n2"]),
    ("all ports closed", {n: from_5(says(f"udp-blocked n{n}")) for n in MANY}, 6,
     ["Fault udp-blocked many nodes"]),
    ("a peer has not taken the blame yet", on([1], during(5, 5.5, says("unreachable n1"))), 0, []),
    ("not ready for a known reason", on([3], from_5({READY: 0, **says("no-tunnel n3")})), 6,
     ["Fault no-tunnel n3"]),
    ("a node cannot encrypt", on([1], from_5(says("no-encryption n1"))), 10.5,
     ["Fault no-encryption n1"]),
    ("encryption is rolled out", on(NODES, during(5, 8, says("no-encryption n1"))), 0, []),
    ("a switch hangs", on([1, 2], from_5(warns("encryption"))), 15, ["Warning encryption"]),
    ("the API server restarts", on(NODES, during(5, 9, warns("k8s-api"))), 0, []),
    ("a node is away, and returns",
     on([2], during(5, 20, AWAY), during(21, 99, {DOWN: 0}, MISSES)), 10.5, ["NodeDown n2"]),
    ("a node that is not scraped dies", on(NODES, MISSES), 12.5, ["NodeDown a node"]),
    ("a rack dies", on(range(1, 6), from_5(AWAY), MISSES, MANY), 10.5, ["NodeDown many nodes"]),
    ("a reboot", on([2], during(5, 9, AWAY)), 0, []),
    ("not ready", on([3], from_5({READY: 0, VERSION: 0})), 10.5, ["NotReady n3"]),
    ("not ready for a while", on([3], during(5, 9, {READY: 0})), 0, []),
    ("a ledger stands still", on([3], from_5({VERSION: 30})), 8.5, ["LedgerApart n3"]),
    ("always a version behind", on([3], from_5({VERSION: lambda t: 9 + 4 * t})), 0, []),
    ("a new cluster", on(NODES, from_5({VERSION: 4})), 0, []),
    ("the leader is missing", on([2, 3], from_5(NO_LEADER)), 10.5, ["Fault leader-missing n1"]),
    ("the leader cannot write", on(NODES, from_5(says("store-refuses n1"))), 6,
     ["Fault store-refuses n1"]),
    ("one node misses the leader", on([2], from_5(says("alone n2", "leader-missing n1"))), 0, []),
    ("the leader changes", on(NODES, during(5, 8, NO_LEADER)), 0, []),
    ("9 % are free", on(NODES, from_5({FREE: 90, OWNED: 910})), 15, ["AddressesLow"]),
    ("11 % are free", on(NODES, from_5({FREE: 110, OWNED: 890})), 0, []),
    ("a repair each minute", on([1], from_5({REPAIRS: lambda t: t // 1})), 9, ["RepairStorm n1"]),
    ("one flush of all routes", on([1], from_5({REPAIRS: 10000})), 0, []),
    ("all ADDs are slow", on([1], from_5({FAST_ADDS: 20})), 24, ["CniSlow n1"]),
    ("a tenth are slow", on([1], {**HEALTHY, FAST_ADDS: lambda t: 3.6 * t}), 0, []),
    ("a pod spoofs", on([2], from_5({SPOOFED: lambda t: 4700 + 60 * t})), 6, ["Spoofing n2"]),
    ("a host forges", on(MANY, from_5({FORGED: lambda t: 60 * t}), of=MANY), 6,
     ["Spoofing many nodes"]),
    ("a few stray packets", on([2], from_5({SPOOFED: 5009})), 0, []),
    ("a leak", on([1], from_5({MEMORY: 2.1e8})), 15.5, ["AgentMemory n1"]),
    ("a peak", on([1], during(5, 12, {MEMORY: 2.1e8})), 0, []),
]


def input_of(number, series, value):
    samples = [value_at(value, half / 2) for half in range(2 * MINUTES + 1)]
    return {"series": series.replace("{", f'{{job="weft",instance="n{number}",'),
            "values": " ".join("stale" if sample is None else f"{sample:f}" for sample in samples)}


def labels_of(alert):
    keys = ("code", "culprit") if alert.startswith(("Fault", "Warning")) else ("instance",)
    pairs = zip(("alertname", *keys), alert.split(" ", len(keys)))
    return "{%s}" % ",".join(f'{key}="{value}"' for key, value in pairs)


def case_of(story, nodes, minute, alerts):
    fired = [{"labels": labels_of(alert), "value": 1} for alert in alerts]
    return {
        "name": story, "interval": "30s",
        "input_series": [input_of(number, series, value) for number, life in nodes.items()
                         for series, value in life.items()],
        "promql_expr_test": [{
            "expr": "max by (alertname, instance, code, culprit) "
                    f'(max_over_time(ALERTS{{alertstate="firing"}}[1h])) # {story}',
            "eval_time": f"{int(60 * at)}s", "exp_samples": fired} for at in (minute, MINUTES)]}


def promtool(*arguments):
    if not shutil.which("promtool"):
        pytest.skip("promtool is not installed: run deploy/packaging/install-packages metrics")
    lint.run("promtool", *arguments)


def test_each_alert_has_a_story_and_a_command():
    fired = {alert.split()[0] for *_, alerts in STORIES for alert in alerts}
    for alert in lint.read(RULES).split("- alert: ")[1:]:
        assert alert.split()[0] in fired
        assert re.search(r"\n +run: weftctl \w", alert)


def test_prometheus_accepts_the_configuration():
    # Debian builds Prometheus without the discovery that prometheus-kubernetes.yml uses.
    promtool("check", "config", os.path.join(SHIPPED, "prometheus.yml"))


@pytest.mark.parametrize("story", STORIES, ids=lambda story: story[0])
def test_story(tmp_path, story):
    (tmp_path / "story").write_text(json.dumps(
        {"rule_files": [RULES], "evaluation_interval": "30s", "tests": [case_of(*story)]}))
    promtool("test", "rules", tmp_path / "story")
