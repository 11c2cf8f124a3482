# SPDX-License-Identifier: Apache-2.0
"""A mark for a mutant is never negated, so that a marked condition reads as it would without the
mark. agent/core/api/mutants.h has the rule."""

import re

import pytest

from wefttest import guards, lint
from wefttest.lint import assert_clean

pytestmark = pytest.mark.ci

COMMENT_OR_LITERAL = re.compile(r"""/\*.*?\*/|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])'""", re.S)
PIECE = re.compile(rf"(!\s*)?(?:{guards.NAME.pattern}|\()|\)")


def negated_marks(text):
    """The names of the marks that follow a `!`, or stand in parentheses that follow one."""
    negations = []  # for each open parenthesis
    for piece in PIECE.finditer(COMMENT_OR_LITERAL.sub("", text)):
        negation, name = piece.groups()
        if piece[0] == ")":
            negations.pop()
            continue
        negations.append(negation)
        if name and any(negations):
            yield name


def test_no_mark_is_negated():
    sources = [name for name in lint.project_files(".c", ".pml")
               if name.startswith(("agent/core/", "test/model/"))]
    assert_clean([f"{source}: {name}" for source in sources
                  for name in negated_marks(lint.read(source))],
                 "Mark the condition as it stands: GUARD makes it true, and RULE makes it false.")


@pytest.mark.parametrize("text, expected", [
    ("if (!GUARD(a, x))", ["a"]),
    ("if (x && !MUTANT(a))", ["a"]),
    ("if (!(f(')') &&\n RULE(a, x)))", ["a"]),
    ("if (!(x || y) && RULE(a, !f(x)) && x != MUTANT(b)) /* !GUARD(c, x) */", []),
])
def test_a_negated_mark_is_found(text, expected):
    assert list(negated_marks(text)) == expected
