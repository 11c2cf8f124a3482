# SPDX-License-Identifier: Apache-2.0
"""Each row of protocol.md 3.11 that is built names a story, and all tests that it names exist."""

import re

import pytest

from wefttest import lint
from wefttest.lint import assert_clean

pytestmark = pytest.mark.ci


def judge_row(row, stories, scripts):
    event, *_, told, played = [cell.strip() for cell in row.strip("|").split("|")]
    if not told and not event.startswith("[later]"):
        return [f"'{event}' names no story"]
    return [f"'{event}' names the test '{name}', which does not exist"
            for cell, known in ((told, stories), (played, scripts))
            for name in cell.split(", ") if name and name not in known]


def self_test():
    broken = [f"it accepts {row!r}" for row in ("| e | | b |", "| e | a, x | |", "| e | a | a |")
              if not judge_row(row, {"a"}, {"b"})]
    return broken + judge_row("| e | a | b |", {"a"}, {"b"})


def find_names(pattern, directory, ending):
    return {found for name in lint.project_files(ending) if name.startswith(directory)
            for found in re.findall(pattern, lint.read(name))}


def run():
    section = lint.read("docs/internals/protocol.md").split("\n### 3.11 ")[1].split("\n#")[0]
    rows = re.findall(r"^\|.*", section, re.M)[2:]
    stories = find_names(r'\{ "([a-z0-9-]+)",\s+"', "test/sim/", ".c")
    scripts = find_names(r"weft-test: name=(\S+)", "test/", ".py")
    if not rows:
        return ["no row was found"]
    return [complaint for row in rows for complaint in judge_row(row, stories, scripts)]


def test_events():
    assert_clean(run(),
                 "Name the row's tests in its last two columns.")


def test_the_check_sees_faults():
    assert self_test() == []
