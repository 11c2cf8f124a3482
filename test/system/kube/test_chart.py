# SPDX-License-Identifier: Apache-2.0
"""The manifests are what the chart renders today. Each value changes exactly its own lines, and a
wrong value is refused by name. No cluster runs."""

import collections
import os
import re
import subprocess
import sys
import tempfile
import textwrap

import pytest

from wefttest import SOURCE, Skip
from wefttest.context import SKIP
from wefttest.kube import chart

pytestmark = pytest.mark.ci

DEPLOY = os.path.join(SOURCE, "deploy")
# The value, and the lines that it brings.
CHANGES = {
    "encryption=all": ['- {name: WEFT_ENCRYPT, value: "all"}'],
    "preset=k3s,range=10.64.0.0/12": ['- {name: WEFT_RANGE, value: "10.64.0.0/12"}'],
    "image.repository=a.test:5/w,image.tag=v1": ["image: a.test:5/w:v1"] * 2,
    "imagePullSecrets[0].name=a": ['imagePullSecrets: [{"name":"a"}]'],
    "env.WEFT_POLICY=off,env.WEFT_IFACE=a": ['- {name: WEFT_POLICY, value: "off"}',
                                             '- {name: WEFT_IFACE, value: "a"}'],
    "cni.binDir=/a": ["hostPath: {path: /a, type: Directory}"],
    "resources.kube.limits.memory=1Gi": ["memory: 1Gi"],
}
WRONG = ("encrypton=all", "encryption=true", "range=10.0.0.0", "preset=k4s", "cni.binDir=bin",
         "leaderLabel=pool", "apiServer=http://a", "env.WEFT_RANGE=a", "env.WEFT_KUBE=off",
         "monitoring.operator=true")


def read(*names):
    with open(os.path.join(DEPLOY, *names), encoding="utf-8") as f:
        return f.read()


def render(*flags, stdin=None):
    done = chart.render(*flags, stdin=stdin)
    assert done.returncode == 0, f"helm with {flags} ({done.stderr})"
    return done.stdout


def lines(*flags):
    return collections.Counter(line.strip() for line in render(*flags).splitlines())


def check_current():
    with tempfile.TemporaryDirectory() as fresh:
        subprocess.run([f"{DEPLOY}/render", "--out", fresh], check=True,
                       env={"PATH": f"{chart.helm_directory()}:{os.environ['PATH']}"})
        for name in ("weft.yaml", "reset.yaml"):
            assert read(fresh, name) == read("kubernetes", name), (
                f"deploy/kubernetes/{name} is stale. Change deploy/chart, and run: "
                f"PATH={chart.helm_directory()}:$PATH deploy/render")


def check_values():
    base, changes = lines(), dict(CHANGES)
    for name, facts in chart.DISTRIBUTIONS.items():
        assert f"| `{name}` | {facts.pods} | {facts.services} |" in chart.manual(), (
            f"the manual has other ranges for {name}")
        changes[f"preset={name}"] = [f'- {{name: WEFT_RANGE, value: "{facts.pods}"}}'] + [
            f"hostPath: {{path: {path}, type: Directory}}" for path in (facts.conf, facts.bin)
            if path.startswith(chart.SNAP)]
    for value, wanted in changes.items():
        assert lines("--set", value) - base == collections.Counter(wanted), value
    assert ([line for line in lines("--set=fastPath=ebpf") - base if "add:" in line] ==
            ["capabilities: {drop: [ALL], add: [BPF, PERFMON, NET_ADMIN, DAC_OVERRIDE]}"]), (
        "the rights that eBPF adds")
    for value in WRONG:
        done = chart.render("--set", value)
        assert done.returncode and re.search(r"(\w+)=", value)[1] in done.stderr, (
            f"{value} is not refused by name: {done.stderr}")


def check_example():
    """An admission policy that names another namespace guards nothing."""
    text = render("-n", "other", "-f", "-", stdin=chart.block("image:", "install/helm.md"))
    assert (set(re.findall(r"(?:namespace: |/metadata.name: |serviceaccount:)(\w+)", text)) ==
            {"other", "default"}), "the namespaces"
    alerts = textwrap.indent(read("monitoring", "alerts.yaml"), "  ", lambda _: True)
    assert f"\nspec:\n{alerts}" in text, "the PrometheusRule is not alerts.yaml"


def test_chart():
    try:
        check_current()
    except Skip as reason:
        print(reason)
        sys.exit(SKIP)
    check_values()
    check_example()
