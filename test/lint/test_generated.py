# SPDX-License-Identifier: Apache-2.0
"""The generated pages of the manual say what the programs say today, and README's plot shows the
kept output of its bench."""

import os
import tempfile

import pytest

from wefttest import SOURCE, lint
from wefttest.lint import assert_clean

pytestmark = pytest.mark.ci

BUILD = os.path.abspath(os.environ.get("WEFT_BUILD") or os.path.join(SOURCE, "build"))


def stale(fresh, kept, command):
    return [f"{kept}/{name} is stale. Run: {command}" for name in sorted(os.listdir(fresh))
            if lint.read(os.path.join(fresh, name)) != lint.read(f"{kept}/{name}")]


def self_test():
    with tempfile.TemporaryDirectory() as fresh:
        with open(os.path.join(fresh, "settings.md"), "w", encoding="utf-8") as f:
            f.write(lint.read("docs/reference/settings.md") + "| `WEFT_NEW` | | |\n")
        return [] if stale(fresh, "docs/reference", "") else ["a new setting goes unnoticed"]


def run():
    with tempfile.TemporaryDirectory() as pages, tempfile.TemporaryDirectory() as docs:
        lint.must("deploy/man/reference", BUILD, "--out", pages)
        lint.must("test/bench/plot", "--out", docs)
        return (stale(pages, "docs/reference", f"deploy/man/reference {BUILD}") +
                stale(f"{docs}/images", "docs/images", "test/bench/plot") +
                stale(f"{docs}/reference", "docs/reference", "test/bench/plot"))


def test_generated():
    assert_clean(run(),
                 "Commit the result.")


def test_the_check_sees_faults():
    assert self_test() == []
