# SPDX-License-Identifier: Apache-2.0
"""Every C file looks as .clang-format says, to the clang-format of deploy/packages."""

import os
import shutil
import tempfile

import pytest

from wefttest import SOURCE, lint
from wefttest.lint import assert_clean

pytestmark = pytest.mark.ci

CLANG_FORMAT = lint.pinned("clang-format")


def complaints_about(paths):
    if not paths:
        return []
    code, output = lint.command(CLANG_FORMAT, "--dry-run", "-Werror", "--style=file", *paths)
    found = [line for line in output.splitlines() if ": error: " in line]
    if code != 0 and not found:
        return [output]
    return [line.replace(SOURCE + "/", "") for line in found]


def self_test():
    with tempfile.TemporaryDirectory() as directory:
        shutil.copy(os.path.join(SOURCE, ".clang-format"), directory)
        bad = os.path.join(directory, "bad.c")
        good = os.path.join(directory, "good.c")
        with open(bad, "w", encoding="ascii") as f:
            f.write("int f(void)\n{\n    return 1;\n}\n")
        with open(good, "w", encoding="ascii") as f:
            f.write("int f(void)\n{\n\treturn 1;\n}\n")
        broken = [] if complaints_about([bad]) else ["spaces for a tab are accepted"]
        return broken + complaints_about([good])


def run():
    names = lint.project_files(".c", ".h")
    if not names:
        return ["no C file was found"]
    return complaints_about(names)


def test_format():
    assert_clean(run(),
                 f"Run: {CLANG_FORMAT} -i FILE")


def test_the_check_sees_faults():
    assert self_test() == []
