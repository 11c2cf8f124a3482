# SPDX-License-Identifier: Apache-2.0
"""All Python passes the rules of .ruff.toml, also the scripts without an ending."""

import tempfile

import pytest

from wefttest import lint
from wefttest.lint import assert_clean

pytestmark = pytest.mark.ci

RUFF = lint.pinned("ruff")


def complaints_about(paths):
    code, output = lint.command(RUFF, "check", "--quiet", "--no-cache", "--config=.ruff.toml",
                                    "--output-format=concise", *paths)
    return (output.splitlines() or [f"ruff ended with {code}"]) if code else []


def python_files():
    return lint.project_files(".py") + [
        name for name in lint.project_files("")
        if lint.read(name).startswith("#!/usr/bin/env python3")]


def self_test():
    with tempfile.NamedTemporaryFile("w") as script:
        print("print(misspelt)", file=script, flush=True)
        broken = [] if "misspelt" in str(complaints_about([script.name])) else ["a typo passes"]
    return broken + ["scripts are left out"] * ("test/lint/test_python.py" not in python_files())


def test_python():
    assert_clean(complaints_about(python_files()),
                 f"'{RUFF} rule CODE' explains a rule.")


def test_the_check_sees_faults():
    assert self_test() == []
