# SPDX-License-Identifier: Apache-2.0
"""What the chart renders. No cluster runs."""

import collections
import os
import pathlib
import re
import subprocess
import textwrap

import pytest

from wefttest import SOURCE
from wefttest.kube import chart

pytestmark = pytest.mark.ci

DEPLOY = pathlib.Path(SOURCE, "deploy")
# A value, and the lines that it adds.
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


@pytest.fixture(scope="module")
def added_by():
    """added_by(value): the sorted lines that this value adds to the default output."""
    def lines(*flags):
        return collections.Counter(line.strip() for line in chart.render(*flags).splitlines())
    default = lines()
    return lambda value: sorted((lines("--set", value) - default).elements())


@pytest.fixture(scope="module")
def example():
    """The values of the manual, in another namespace."""
    return chart.render("-n", "other", "-f", "-", stdin=chart.block("image:", "install/helm.md"))


def test_manifests_are_what_the_chart_renders(tmp_path):
    subprocess.run([DEPLOY / "render", "--out", tmp_path], check=True,
                   env={"PATH": f"{chart.helm_directory()}:{os.environ['PATH']}"})
    for name in ("weft.yaml", "reset.yaml"):
        assert (DEPLOY / "kubernetes" / name).read_text() == (tmp_path / name).read_text(), (
            f"change deploy/chart, and run: PATH={chart.helm_directory()}:$PATH deploy/render")


@pytest.mark.parametrize("value", CHANGES)
def test_value_changes_only_its_own_lines(added_by, value):
    assert added_by(value) == sorted(CHANGES[value])


@pytest.mark.parametrize("name", chart.DISTRIBUTIONS)
def test_preset_agrees_with_the_manual(added_by, name):
    facts = chart.DISTRIBUTIONS[name]
    assert f"| `{name}` | {facts.pods} | {facts.services} |" in chart.manual()
    directories = [f"hostPath: {{path: {path}, type: Directory}}"
                   for path in (facts.conf, facts.bin) if path.startswith(chart.SNAP)]
    assert added_by(f"preset={name}") == sorted(
        [f'- {{name: WEFT_RANGE, value: "{facts.pods}"}}', *directories])


def test_ebpf_adds_only_these_rights(added_by):
    assert [line for line in added_by("fastPath=ebpf") if "add:" in line] == [
        "capabilities: {drop: [ALL], add: [BPF, PERFMON, NET_ADMIN, DAC_OVERRIDE]}"]


@pytest.mark.parametrize("value", [
    "encrypton=all", "encryption=true", "range=10.0.0.0", "preset=k4s", "cni.binDir=bin",
    "leaderLabel=pool", "apiServer=http://a", "env.WEFT_RANGE=a", "env.WEFT_KUBE=off",
    "monitoring.operator=true"])
def test_wrong_value_is_refused_by_name(value):
    done = chart.run_template("--set", value)
    assert done.returncode != 0
    assert re.search(r"(\w+)=", value)[1] in done.stderr


def test_all_objects_follow_the_namespace(example):
    """An admission policy that names another namespace guards nothing."""
    found = re.findall(r"(?:namespace: |/metadata.name: |serviceaccount:)(\w+)", example)
    assert set(found) == {"other", "default"}


def test_prometheus_rule_holds_the_alerts(example):
    alerts = (DEPLOY / "monitoring" / "alerts.yaml").read_text()
    assert "\nspec:\n" + textwrap.indent(alerts, "  ", lambda _: True) in example
