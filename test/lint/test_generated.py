# SPDX-License-Identifier: Apache-2.0
"""The generated pages of the manual say what the programs say today, the plots show the
saved benchmark results, and codes.proto has the enums of the C headers."""

import os

import pytest

from wefttest import build_directory, lint
from wefttest.lint import assert_clean

pytestmark = pytest.mark.ci


def stale(fresh, kept):
    return [f"{kept}/{name} is stale" for name in sorted(os.listdir(fresh))
            if lint.read(os.path.join(fresh, name)) != lint.read(f"{kept}/{name}")]


def test_the_reference_is_current(tmp_path):
    command = ["deploy/packaging/man/reference", build_directory()]
    lint.run(*command, "--out", tmp_path)
    assert_clean(stale(tmp_path, "docs/reference"), f"Run: {' '.join(command)}")


def test_the_plots_are_current(tmp_path):
    lint.run("test/bench/plot", "--out", tmp_path)
    assert_clean(stale(tmp_path / "images", "docs/images") +
                 stale(tmp_path / "reference", "docs/reference"), "Run: test/bench/plot")


def test_the_enums_of_the_protocols_are_current():
    fresh = lint.run("proto/list-codes") == lint.read("proto/codes.proto")
    assert fresh, "Run: proto/list-codes > proto/codes.proto"


def test_a_new_setting_is_noticed(tmp_path):
    (tmp_path / "settings.md").write_text(lint.read("docs/reference/settings.md") + "| `NEW` |\n")
    assert stale(tmp_path, "docs/reference")
