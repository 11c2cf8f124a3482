# SPDX-License-Identifier: Apache-2.0
"""All Python passes the rules of .ruff.toml, also the scripts without an ending."""

import os
import re

import pytest

from wefttest import SOURCE, lint
from wefttest.lint import assert_clean

pytestmark = pytest.mark.ci


def complaints_about(paths):
    code, output = lint.command(lint.pinned("ruff"), "check", "--quiet", "--no-cache",
                                "--config=.ruff.toml", "--output-format=concise", *paths)
    return (output.splitlines() or [f"ruff ended with {code}"]) if code else []


def python_files():
    return lint.project_files(".py") + [
        name for name in lint.project_files("")
        if re.match("#!.*python", lint.read(name))]


def test_ruff_accepts_all_python():
    assert {"test/tools/guest", "deploy/packaging/commit"} <= set(python_files())
    assert_clean(complaints_about(python_files()), "'ruff rule CODE' explains a rule.")


def test_a_typing_error_is_found(tmp_path):
    (tmp_path / "script").write_text("print(misspelt)\n")
    assert "misspelt" in str(complaints_about([tmp_path / "script"]))


def test_imports_stay_plain():
    """No file changes the module path or imports a test, and deploy/ does not need test/."""
    for name in python_files():
        text = lint.read(name)
        assert not os.path.islink(os.path.join(SOURCE, name))
        assert not re.search(r"\bsys\.path\b", text), name
        assert not re.search(r"^\s*(from|import) .*\btest_\w+", text, re.M), name
        if name.startswith("deploy/"):
            assert not re.search(r"^\s*(from|import) wefttest", text, re.M), name


def test_nothing_relies_on_the_internals_of_pytest():
    """They differ between the versions in Debian 12, in Debian 13 and on PyPI."""
    internals = r"\b_py[t]est\b|\b(item|session|config|request)\._|pluginmanager\.(unreg|get)"
    assert [name for name in python_files() if re.search(internals, lint.read(name))] == []
