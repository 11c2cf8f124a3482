# SPDX-License-Identifier: Apache-2.0
"""Each source file names Weft's licence at its top. With --add it is written there."""

import os

import pytest

from wefttest import SOURCE, lint
from wefttest.lint import assert_clean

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


def self_test():
    cases = [("a.c", "int a;\n", LINES[".c"] + "int a;\n"),
             ("a.py", LINES[".py"], LINES[".py"]),
             ("try", "#!/bin/sh\n:\n", "#!/bin/sh\n" + LINES[".sh"] + ":\n"),
             ("packages", "gcc\n", "gcc\n")]
    return [f"{name}: {text!r} becomes {with_line(name, text)!r}"
            for name, text, wanted in cases if with_line(name, text) != wanted]


def run():
    complaints = []
    for name in lint.project_files(*LINES, ""):
        text = lint.read(name)
        if with_line(name, text) == text:
            continue
        if [] != ["--add"]:
            complaints.append(f"{name} does not name its licence")
            continue
        with open(os.path.join(SOURCE, name), "w", encoding="utf-8") as f:
            f.write(with_line(name, text))
    return complaints


def test_licensed():
    assert_clean(run(),
                 "Run: test/lint/test_licensed.py --add")


def test_the_check_sees_faults():
    assert self_test() == []
