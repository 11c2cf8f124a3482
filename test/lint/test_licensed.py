# SPDX-License-Identifier: Apache-2.0
"""Each source file names Weft's licence at its top. With --bless it is written there."""

import os
import pathlib

import pytest

from wefttest import SOURCE, lint
from wefttest.lint import assert_clean
from wefttest.screens import is_blessing

pytestmark = pytest.mark.ci

NAME = "SPDX-License-Identifier: Apache-2.0"
LINES = {".c": f"/* {NAME} */\n", ".h": f"/* {NAME} */\n", ".pml": f"/* {NAME} */\n",
         ".proto": f"// {NAME}\n", ".go": f"// {NAME}\n", ".js": f"// {NAME}\n",
         ".py": f"# {NAME}\n", ".sh": f"# {NAME}\n", ".build": f"# {NAME}\n"}


def line_of(name, text):
    """What the file must have, or None for one that is no source."""
    return LINES.get(os.path.splitext(name)[1], LINES[".sh"] if text.startswith("#!") else None)


def with_line(name, text):
    """The text with its line: the first, or the second behind #!"""
    line = line_of(name, text)
    after = text.index("\n") + 1 if text.startswith("#!") else 0
    if line is None or text.startswith(line, after):
        return text
    return text[:after] + line + text[after:]


def test_each_source_names_the_licence():
    lacking = [name for name in lint.project_files(*LINES, "")
               if with_line(name, lint.read(name)) != lint.read(name)]
    if not is_blessing():
        assert_clean(lacking, "Add the line with: pytest --bless test/lint/test_licensed.py")
    for name in lacking:
        pathlib.Path(SOURCE, name).write_text(with_line(name, lint.read(name)), "utf-8")


@pytest.mark.parametrize("name, text, wanted", [
    ("a.c", "int a;\n", LINES[".c"] + "int a;\n"),
    ("a.py", LINES[".py"], LINES[".py"]),
    ("try", "#!/bin/sh\n:\n", "#!/bin/sh\n" + LINES[".sh"] + ":\n"),
    ("packages", "gcc\n", "gcc\n"),
], ids=["C", "present", "script", "no source"])
def test_the_line_goes_to_the_top(name, text, wanted):
    assert with_line(name, text) == wanted
