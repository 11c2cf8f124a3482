# SPDX-License-Identifier: Apache-2.0
"""Each row of protocol.md 3.11 that is built names a story, and all tests that it names exist.
So do the tests that threats.md names."""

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


def test_each_event_names_its_tests():
    section = lint.read("docs/internals/protocol.md").split("\n### 3.11 ")[1].split("\n#")[0]
    rows = re.findall(r"^\|.*", section, re.M)[2:]
    stories = {story for name in lint.project_files(".c") if name.startswith("test/sim/")
               for story in re.findall(r'\{ "([a-z0-9-]+)",\s+"', lint.read(name))}
    assert rows
    assert_clean([one for row in rows for one in judge_row(row, stories, lint.system_tests())],
                 "Name the row's tests in its last two columns.")


def test_security_claims_name_their_tests():
    text = lint.read("docs/internals/threats.md")
    cited = set(re.findall(r"[( ]`([a-z_]+/[a-z_0-9]+)`[,)]", text))
    assert cited
    assert cited - lint.system_tests() == set()


@pytest.mark.parametrize("row, is_wrong", [("| e | | b |", True), ("| e | a, x | |", True),
                                           ("| e | a | a |", True), ("| e | a | b |", False)])
def test_a_wrong_row_is_found(row, is_wrong):
    assert bool(judge_row(row, {"a"}, {"b"})) == is_wrong
