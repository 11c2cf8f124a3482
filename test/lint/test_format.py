# SPDX-License-Identifier: Apache-2.0
"""Every C file looks as .clang-format says, to the clang-format of deploy/packaging/packages."""

import os
import shutil

import pytest

from wefttest import SOURCE, lint
from wefttest.lint import assert_clean

pytestmark = pytest.mark.ci


def complaints_about(paths):
    assert paths
    code, output = lint.command(lint.pinned("clang-format"), "--dry-run", "-Werror", "--style=file",
                                *paths)
    found = [line for line in output.splitlines() if ": error: " in line]
    if code != 0 and not found:
        return [output]
    return [line.replace(SOURCE + "/", "") for line in found]


def test_c_files_are_formatted():
    assert_clean(complaints_about(lint.project_files(".c", ".h")), "Run clang-format -i on them.")


@pytest.mark.parametrize("indent, is_wrong", [("    ", True), ("\t", False)])
def test_spaces_for_a_tab_are_found(tmp_path, indent, is_wrong):
    shutil.copy(os.path.join(SOURCE, ".clang-format"), tmp_path)
    (tmp_path / "a.c").write_text(f"int f(void)\n{{\n{indent}return 1;\n}}\n")
    assert bool(complaints_about([tmp_path / "a.c"])) == is_wrong
