# SPDX-License-Identifier: Apache-2.0
"""Each section of docs/internals that the project cites, as in "protocol.md 3.3", is there."""

import re

import pytest

from wefttest import lint
from wefttest.lint import assert_clean

pytestmark = pytest.mark.ci

PAGES = "docs/internals/"
NUMBER = r"[1-9][0-9]*(?:\.[1-9][0-9]*)?"
CITED = re.compile(rf"\b([a-z]+\.md) ({NUMBER}(?:(?:, | and ){NUMBER})*)")
BARE = re.compile(rf"\(({NUMBER})\)")  # a page of docs/ that cites itself
SECTION = re.compile(rf"^#+ ({NUMBER})\b", re.M)
ENDINGS = (".c", ".h", ".md", ".pml", ".proto", ".py", ".sh", ".yaml", ".build", "")


def citations(name, text):
    """(page, section) for each"""
    text = re.sub(r"\s*\n[\s*#/]*", " ", text)  # a comment's line may end within one
    for page, numbers in CITED.findall(text):
        yield from ((page, number) for number in re.findall(NUMBER, numbers))
    if name.startswith(PAGES):
        yield from ((name.removeprefix(PAGES), number) for number in BARE.findall(text)
                    if "." in number)


def missing(name, text, sections):
    return [f"{name} cites {page} {number}, and {PAGES} has no such section"
            for page, number in citations(name, text) if number not in sections.get(page, ())]


def test_cited_sections_exist():
    sections = {name.removeprefix(PAGES): SECTION.findall(lint.read(name))
                for name in lint.project_files(".md") if name.startswith(PAGES)}
    texts = {name: lint.read(name) for name in lint.project_files(*ENDINGS)
             if name != "test/lint/test_cited.py"}
    assert any(any(citations(name, text)) for name, text in texts.items())
    assert_clean([one for name, text in texts.items() for one in missing(name, text, sections)],
                 "Cite the section that has the rule now.")


@pytest.mark.parametrize("text, is_wrong", [
    ("see a.md 1.3", True), ("a.md 1.2 and 2", True), ("a.md\n * 3", True), ("b.md 1", True),
    ("a.md 1.2, and a.md 1; a.md is (1.9)", False)])
def test_a_wrong_citation_is_found(text, is_wrong):
    assert bool(missing("x.c", text, {"a.md": ["1", "1.2"]})) == is_wrong
