# SPDX-License-Identifier: Apache-2.0
"""`--version` names the true commit or none: deploy/packaging/commit, run by ninja as the build
runs it, in a checkout that changes, in an archive, and in a copy inside another project's
checkout."""

import os
import re
import shutil

import pytest

from wefttest import SOURCE, lint

pytestmark = pytest.mark.ci

GIT = ("git", "-c", "user.name=test", "-c", "user.email=test@example.org",
       "-c", "commit.gpgsign=no")
NINJA = """rule commit
  command = ../deploy/packaging/commit $out version.d "$$GIVEN"
  depfile = version.d
  deps = gcc
  restat = 1
build version.c: commit
"""


def write(path, text):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "w", encoding="utf-8") as file:
        file.write(text)


def named(top, given=""):
    build = os.path.join(top, "build")
    write(os.path.join(build, "build.ninja"), NINJA)
    code, _ = lint.command("env", f"GIVEN={given}", "ninja", cwd=build)
    if code:
        return "refused"
    if "no work to do" not in (said := lint.run("ninja", "-n", cwd=build)):
        return f"a second build has work to do: {said}"
    with open(os.path.join(build, "version.c"), encoding="utf-8") as file:
        return re.search(r'WEFT_VERSION "(?: \(commit (.*)\))?"', file.read())[1]


def cases(top):
    """What was done, the commit that the build names, and the true one."""
    def commit():
        lint.run(*GIT, "commit", "-qam", "one more", "--allow-empty", cwd=top)
        return lint.run(*GIT, "rev-parse", "HEAD", cwd=top)[:12]

    def copy(name):
        os.makedirs(os.path.join(top, name, "deploy/packaging"))
        for path in ("deploy/packaging/commit", ".gitattributes"):
            shutil.copy(os.path.join(SOURCE, path), os.path.join(top, name, path))
        # In an archive of this project the script is filled in already.
        write(os.path.join(top, name, "deploy/packaging/commit"),
              re.sub(r'(?m)^ARCHIVED = "\w+"', 'ARCHIVED = "$Format:%H$"',
                     lint.read("deploy/packaging/commit")))
        return os.path.join(top, name)

    write(os.path.join(copy(""), "a file"), "one")
    lint.run(*GIT, "init", "-q", cwd=top)
    lint.run(*GIT, "add", ".", cwd=top)
    first = commit()
    yield "a checkout", named(top), first
    write(os.path.join(top, "a file"), "two")
    yield "a changed file", named(top), f"{first}-dirty"
    second = commit()
    yield "a commit", named(top), second
    lint.run(*GIT, "checkout", "-q", first, cwd=top)
    yield "an older commit", named(top), first
    lint.run("sh", "-ec", "git archive --prefix=archive/ HEAD | tar x", cwd=top)
    commit()
    yield "an archive", named(os.path.join(top, "archive")), first
    yield "a copy", named(copy("copy")), None
    yield "-Dcommit=", named(copy("given"), "0123456789abcdef-dirty"), "0123456789ab-dirty"
    yield "a wrong -Dcommit=", named(copy("wrong"), 'v1"'), "refused"


def test_the_build_names_the_true_commit(tmp_path):
    for what, have, want in cases(str(tmp_path / "a checkout")):
        assert have == want, what
