# SPDX-License-Identifier: Apache-2.0
"""Links between documents lead to a file and a heading, each page that any file names is there,
the manual's index and the site's menu have all pages, and README is short."""

import os
import re

import pytest

from wefttest import SOURCE, lint
from wefttest.lint import assert_clean

pytestmark = pytest.mark.ci

README_LINES, README_COLUMNS = 150, 110
FENCED = re.compile(r"^ *```.*?^ *```$", re.M | re.S)
LINK = re.compile(r"\]\((?![a-z]+:)([^)#\s]*)(?:#([^)\s]+))?\)")
NAMED_PAGE = re.compile(r"(?<![\w/.-])_?(docs/[\w/-]+\.md)")
ENDINGS = (".c", ".h", ".md", ".proto", ".py", ".sh", ".yaml", ".yml", ".conf", ".scd", ".rb", "")


def anchors(text):
    """As GitHub makes them. The check 'site' follows the links with the anchors of mkdocs."""
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")
            for heading in re.findall(r"(?m)^#+ (.*)", FENCED.sub("", text))}


def links(name, text):
    for path, anchor in LINK.findall(FENCED.sub("", text)):
        yield os.path.normpath(os.path.join(os.path.dirname(name), path)) if path else name, anchor


def broken(name, text):
    targets = [(page, "") for page in NAMED_PAGE.findall(text)]
    for target, anchor in targets + (list(links(name, text)) if name.endswith(".md") else []):
        if not os.path.exists(os.path.join(SOURCE, target)):
            yield f"{name} names {target}, which is not there"
        elif anchor and anchor not in anchors(lint.read(target)):
            yield f"{name} links to {target}#{anchor}, and there is no such heading"


def too_long(text):
    lines = text.splitlines()
    for have, limit, unit in ((len(lines), README_LINES, "lines"),
                              (max(map(len, lines)), README_COLUMNS, "columns")):
        if have > limit:
            yield f"README.md has {have} {unit}, and {limit} are allowed"


def unlisted(pages, index, menu):
    linked = {target for target, _ in links("docs/index.md", index)} | {"docs/index.md"}
    for page in pages:
        if page not in linked:
            yield f"docs/index.md lacks {page}"
        if f" {page.removeprefix('docs/')}\n" not in menu:
            yield f"deploy/packaging/mkdocs.yml lacks {page}"


def test_links_lead_somewhere():
    assert_clean([one for name in lint.project_files(*ENDINGS)
                  for one in broken(name, lint.read(name))], "Correct the documents.")


def test_index_and_menu_list_each_page():
    pages = [name for name in lint.project_files(".md") if name.startswith("docs/")]
    site = lint.read("deploy/packaging/mkdocs.yml")
    assert list(unlisted(pages, lint.read("docs/index.md"), site)) == []


def test_readme_is_short():
    assert list(too_long(lint.read("README.md"))) == []


def test_faults_in_documents_are_found():
    assert len(list(broken("README.md", "[a](none.md)"))) == 1
    assert len(list(broken("README.md", "[a](#none) [b](#weft)"))) == 1
    assert len(list(broken("a.c", "see docs/" + "none.md"))) == 1
    assert len(list(too_long(("word " * 30 + "\n") * 151))) == 2
    assert len(list(unlisted(["docs/" + "a.md"], "[b](b.md)", "- b.md\n"))) == 2
