# SPDX-License-Identifier: Apache-2.0
"""No function above 70 lines, no line above 100 columns (a tab is 8)."""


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
    listed = lint.run(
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


def test_functions_are_short():
    names = lint.project_files(*FUNCTION_ENDINGS)
    assert names
    assert_clean(long_functions(SOURCE, names),
                 "Split it by noun: the branching stays in the parent, the work goes into leaves.")


def test_lines_are_short():
    assert_clean([one for name in lint.project_files(*LINE_ENDINGS)
                  for one in long_lines(name, lint.read(name))], "Break them.")


@pytest.mark.parametrize("excess", [0, 1])
def test_the_limits_are_exact(tmp_path, excess):
    body = "\ta++;\n" * (FUNCTION_LINES + excess - 4)  # ctags counts from the name to the brace
    (tmp_path / "a.c").write_text(f"int f(int a)\n{{\n{body}\treturn a;\n}}\n")
    assert len(long_functions(tmp_path, ["a.c"])) == excess
    assert len(long_lines("a.c", "\t" + "x" * (COLUMNS - 8 + excess))) == excess
