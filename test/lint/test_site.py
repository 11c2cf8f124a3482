# SPDX-License-Identifier: Apache-2.0
"""The manual builds as a site without a warning, and each link in it finds its heading. The mkdocs
of Debian 12 does not check headings itself."""

import os
import re

import pytest

from wefttest import lint
from wefttest.lint import assert_clean

pytestmark = pytest.mark.ci


def dead_anchors(pages):
    return [f"{name} links to {path}#{anchor}, and the site has no such heading"
            for name, text in pages.items()
            for path, anchor in re.findall(r'href="([\w./-]+\.html|)#([^"]+)"', text)
            if f'id="{anchor}"' not in pages.get(
                os.path.normpath(os.path.join(os.path.dirname(name), path)) if path else name, "")]


def test_the_site_builds(tmp_path):
    lint.run("mkdocs", "build", "--strict", "-f", "deploy/packaging/mkdocs.yml",
             "--site-dir", tmp_path)
    pages = {str(path.relative_to(tmp_path)): lint.read(path) for path in tmp_path.rglob("*.html")}
    assert_clean(dead_anchors(pages), "Give the heading a name without punctuation.")


def test_a_dead_anchor_is_found():
    pages = {"a/b.html": 'href="../c.html#x" href="../c.html#y"', "c.html": 'id="x"'}
    assert len(dead_anchors(pages)) == 1
