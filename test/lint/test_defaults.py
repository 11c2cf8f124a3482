# SPDX-License-Identifier: Apache-2.0
"""The manifest spells out some settings, so that people find the line to edit. Their values must be
the defaults of weftd's table."""

import re

import pytest

from wefttest import lint

pytestmark = pytest.mark.ci

# A node of Kubernetes has at most 110 pods, so it starts with fewer blocks.
CHOSEN_BY_THE_CHART = {"WEFT_BLOCKS"}


def test_the_chart_repeats_the_defaults():
    table = lint.read("agent/config/options.c")
    rows = re.findall(r'\{ "([a-z0-9-]+)",[^{}]*\.by_default = "([^"]*)"', table)
    defaults = {"WEFT_" + name.upper().replace("-", "_"): value for name, value in rows}
    chart = lint.read("deploy/chart/templates/daemonset.yaml")
    shown = {name: value for name, value in re.findall(r'\(list \$env "(\w+)" "([^"]*)"\)', chart)
             if name not in CHOSEN_BY_THE_CHART}
    assert shown
    assert shown == {name: defaults.get(name) for name in shown}
