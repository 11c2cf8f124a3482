# SPDX-License-Identifier: Apache-2.0
"""The manual builds as a site without a warning, and each link in it finds its heading. The mkdocs
of Debian 12 does not check headings itself."""

import glob
import os
import re
import shutil
import sys
import tempfile

import pytest

from wefttest import lint
from wefttest.lint import assert_clean

pytestmark = pytest.mark.ci

SKIP = 77


def dead_anchors(pages):
    return [f"{name} links to {path}#{anchor}, and the site has no such heading"
            for name, text in pages.items()
            for path, anchor in re.findall(r'href="([\w./-]+\.html|)#([^"]+)"', text)
            if f'id="{anchor}"' not in pages.get(
                os.path.normpath(os.path.join(os.path.dirname(name), path)) if path else name, "")]


def self_test():
    found = dead_anchors({"a/b.html": 'href="../c.html#x" href="../c.html#y"', "c.html": 'id="x"'})
    return [] if len(found) == 1 else [f"of one dead link it says {found}"]


def run():
    with tempfile.TemporaryDirectory() as site:
        lint.must("mkdocs", "build", "--strict", "-f", "deploy/mkdocs.yml", "--site-dir", site)
        return dead_anchors({name: lint.read(os.path.join(site, name))
                             for name in glob.glob("**/*.html", root_dir=site, recursive=True)})


def test_site():
    if not shutil.which("mkdocs"):
        print("mkdocs is not installed: run deploy/install-packages docs")
        sys.exit(SKIP)
    assert_clean(run(),
                 "Give the heading a name without punctuation.")


def test_the_check_sees_faults():
    assert self_test() == []
