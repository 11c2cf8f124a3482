# SPDX-License-Identifier: Apache-2.0
"""No function above 70 lines, no line above 100 columns (a tab is 8)."""

import os
import tempfile

import pytest

from wefttest import SOURCE, lint
from wefttest.lint import assert_clean

pytestmark = pytest.mark.ci

FUNCTION_LINES = 70
COLUMNS = 100
FUNCTION_ENDINGS = (".c", ".h", ".py")
LINE_ENDINGS = (".c", ".h", ".py", ".sh", ".build", ".proto", ".yml", ".yaml", ".js", ".css",
                ".html", "")


def functions(directory, names):
    """(name of file, name of function, first line, last line)"""
    listed = lint.must(
        "ctags", "-x", "--languages=C,Python", "--map-C=+.h", "--kinds-C=f",
        "--kinds-Python=fm", "--fields=+ne", "--_xformat=%F\t%N\t%n\t%{end}", *names,
        cwd=directory)
    for line in listed.splitlines():
        path, function, first, last = line.split("\t")
        yield path, function, int(first), int(last) if last else None


def long_functions(directory, names):
    complaints = []
    for path, function, first, last in functions(directory, names) if names else ():
        if last is None:
            complaints.append(f"{path}:{first}: ctags cannot see where {function} ends")
        elif last - first + 1 > FUNCTION_LINES:
            complaints.append(f"{path}:{first}: {function} has {last - first + 1} lines, "
                              f"{FUNCTION_LINES} are allowed")
    return complaints


def long_lines(path, text):
    lines = text.splitlines()
    complaints = []
    for number, line in enumerate(lines, 1):
        width = len(line.expandtabs(8))
        if width > COLUMNS:
            complaints.append(f"{path}:{number}: {width} columns, {COLUMNS} are allowed")
    return complaints


def self_test():
    # ctags counts from the name's line to the brace: 70 lines are name, brace, 67 and brace.
    def function(lines):
        return "int f(int a)\n{\n" + "\ta++;\n" * (lines - 4) + "\treturn a;\n}\n"

    with tempfile.TemporaryDirectory() as directory:
        for name, lines in (("fits.c", FUNCTION_LINES), ("long.c", FUNCTION_LINES + 1)):
            with open(os.path.join(directory, name), "w", encoding="ascii") as f:
                f.write(function(lines))
        found = long_functions(directory, ["fits.c", "long.c"])
    broken = []
    if len(found) != 1 or not found[0].startswith("long.c"):
        broken.append(f"of functions with 70 and 71 lines it refuses: {found}")
    if long_lines("a.c", "\t" + "x" * 92) or not long_lines("a.c", "\t" + "x" * 93):
        broken.append("the limit of columns is not kept")
    return broken


def run():
    names = lint.project_files(*FUNCTION_ENDINGS)
    if not names:
        return ["no source file was found"]
    complaints = long_functions(SOURCE, names)
    for name in lint.project_files(*LINE_ENDINGS):
        complaints += long_lines(name, lint.read(name))
    return complaints


def test_size():
    assert_clean(run(),
                 "Split by noun: the branching stays in the parent, the work goes "
                 "into leaves.")


def test_the_check_sees_faults():
    assert self_test() == []
