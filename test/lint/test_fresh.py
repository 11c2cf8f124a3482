# SPDX-License-Identifier: Apache-2.0
"""After a change to a .proto one build is enough: no object keeps the old messages."""

import os
import shutil
import tempfile

import pytest

from wefttest import SOURCE, lint
from wefttest.lint import assert_clean

pytestmark = pytest.mark.slow

TARGET = "agent/cli/weftctl"


def run():
    with tempfile.TemporaryDirectory() as directory:
        for name in lint.project_files(".c", ".h", ".proto", ".build", ".txt", ".in", ".conf",
                                           ".py", ".js", ".css", ".html", ".svg", ".scd", ".bash",
                                           ".zsh", ".fish", ".network", ".socket", ".ufw",
                                           ".xml", ""):
            path = os.path.join(directory, name)
            os.makedirs(os.path.dirname(path), exist_ok=True)
            shutil.copy(os.path.join(SOURCE, name), path)
        build = os.path.join(directory, "build")
        lint.must("meson", "setup", "-Doptimization=0", "-Ddebug=false", build, directory)
        lint.must("ninja", "-C", build, TARGET)
        with open(os.path.join(directory, "proto", "local.proto"), "a", encoding="utf-8") as f:
            f.write("message OfTheTest { uint32 one = 1; }\n")
        lint.must("ninja", "-C", build, TARGET)
        left = lint.must("ninja", "-C", build, "-n", TARGET)
        return [] if "no work to do" in left else [f"a second build finds more to do:\n{left}"]


def test_fresh():
    assert_clean(run(),
                 "See proto/meson.build.")
