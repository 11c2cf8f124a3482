# SPDX-License-Identifier: Apache-2.0
"""After a change to a .proto one build is enough: no object keeps the old messages."""

import shutil

import pytest

from wefttest import SOURCE, lint

pytestmark = pytest.mark.search("builds")

TARGET = "agent/cli/weftctl"


def test_one_build_follows_a_change_of_a_proto(tmp_path):
    source, build = tmp_path / "source", tmp_path / "build"
    shutil.copytree(SOURCE, source, symlinks=True, ignore=lambda folder, names: [
        name for name in names if folder == SOURCE and name.startswith(("build", ".git"))])
    lint.run("meson", "setup", "-Doptimization=0", "-Ddebug=false", build, source)
    lint.run("ninja", "-C", build, TARGET)
    with open(source / "proto/local.proto", "a", encoding="utf-8") as f:
        f.write("message OfTheTest { uint32 one = 1; }\n")
    lint.run("ninja", "-C", build, TARGET)
    assert "no work to do" in lint.run("ninja", "-C", build, "-n", TARGET)
