# SPDX-License-Identifier: Apache-2.0
"""The diagram of a pair's encryption in protocol.md has exactly the transitions of the code."""

import itertools
import re

from wefttest import lint
from wefttest.lint import assert_clean

CODE, PAGE = "agent/core/route/wg_state.c", "docs/internals/protocol.md"


def table_of(source):
    """(state, event, next state) for each cell"""
    table = re.search(r"(?s) transitions\[.*?\n};", source)[0]
    return {(state, event, after)
            for state, row in re.findall(r"(?s)\[PAIR_(\w+)\] = {(.*?)}", table)
            for event, after in re.findall(r"\[ON_(\w+)\] *= PAIR_(\w+)", row)}


def arrows_of(page):
    """A line may chain several arrows, and a list such as `A, B` stands for each of its names."""
    diagram = re.search(r"(?s)#### The states of a pair.*?```text\n(.*?)```", page)[1]
    arrows = set()
    for line in diagram.splitlines():
        parts = [re.findall(r"\w+", part.upper()) for part in re.split("-->?", line)]
        for at in range(0, len(parts) - 2, 2):
            arrows.update(itertools.product(*parts[at:at + 3]))
    return arrows


def differences(source, page):
    table, arrows = table_of(source), arrows_of(page)
    return [f"only {where} has {state} --{event.lower()}--> {after}"
            for where, extra in ((CODE, table - arrows), (PAGE, arrows - table))
            for state, event, after in sorted(extra)]


def test_diagram_matches_the_table():
    assert_clean(differences(lint.read(CODE), lint.read(PAGE)), "Change both together.")


def test_a_changed_transition_is_noticed():
    source = lint.read(CODE).replace("= PAIR_BLOCKED,", "= PAIR_PLAIN,", 1)
    assert len(differences(source, lint.read(PAGE))) == 2
