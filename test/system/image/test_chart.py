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
    "range=10.64.0.0/12": ['- {name: WEFT_RANGE, value: "10.64.0.0/12"}'],
    "image.repository=a.test:5/w,image.tag=v1": ["image: a.test:5/w:v1"] * 3,
    "imagePullSecrets[0].name=a": ['imagePullSecrets: [{"name":"a"}]'],
    "env.WEFT_POLICY=off,env.WEFT_IFACE=a": ['- {name: WEFT_POLICY, value: "off"}',
                                             '- {name: WEFT_IFACE, value: "a"}'],
    "cni.binDir=/a": ["hostPath: {path: /a, type: Directory}", "- {name: cni-bin, mountPath: /a}",
                      "- {name: WEFT_CNI_BIN_DIR, value: /a}"],
    "resources.kube.limits.memory=1Gi": ["memory: 1Gi"],
    "updateStrategy.type=OnDelete": ["type: OnDelete"],
    "podSecurityContext.supplementalGroups[0]=7": ["supplementalGroups: [7,6786]"],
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
    subprocess.run([DEPLOY / "packaging/render", "--out", tmp_path], check=True,
                   env={"PATH": f"{chart.helm_directory()}:{os.environ['PATH']}"})
    for name in ("weft.yaml", "reset.yaml"):
        assert (DEPLOY / "kubernetes" / name).read_text() == (tmp_path / name).read_text(), (
            "change deploy/chart, and run: "
            f"PATH={chart.helm_directory()}:$PATH deploy/packaging/render")


@pytest.mark.parametrize("value", CHANGES)
def test_value_changes_only_its_own_lines(added_by, value):
    assert added_by(value) == sorted(CHANGES[value])


@pytest.mark.parametrize("reset", ["false", "true"])
def test_agents_and_reset_fit_the_platform_alike(reset):
    paths = ("nodeSelector.a", "affinity.a", "tolerations[0].key", "priorityClassName", "labels.a",
             "annotations.a", "podLabels.a", "podAnnotations.a",
             "podSecurityContext.seLinuxOptions.level")
    text = chart.render(f"--set=reset={reset}", *(f"--set={path}=mine" for path in paths))
    assert len(re.findall(r"\bmine\b", text)) == len(paths) and "type: spc_t" in text


def test_only_ebpf_needs_these_rights():
    assert "add: [BPF, PERFMON, NET_ADMIN, DAC_OVERRIDE]}" in chart.render()
    assert not re.search("BPF|PERFMON", chart.render("--set", "fastPath=off"))


@pytest.mark.parametrize("value", [
    "encrypton=all", "encryption=true", "range=10.0.0.0", "podLabels.a=1", "cni.binDir=bin",
    "leaderLabel=pool", "apiServer=http://a", "env.WEFT_RANGE=a", "env.WEFT_KUBE=off",
    "env.WEFT_NODE_IP=a", "env.WEFT_API_SERVER=a", "monitoring.operator=true"])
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
