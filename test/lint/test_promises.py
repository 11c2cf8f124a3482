# SPDX-License-Identifier: Apache-2.0
"""Each promise of threats.md names a test that attacks it, and that test exists."""

import re

import pytest

from wefttest import lint
from wefttest.lint import assert_clean

pytestmark = pytest.mark.ci

TEST = re.compile(r"`([a-z]+(?:/[a-z0-9_]+)+)`")


def promises(text):
    """Each paragraph or item that says "cannot", and each item of a list that follows it."""
    is_list_of_promises = False
    for block in text.split("\n\n"):
        for item in re.split(r"^- ", block, flags=re.M)[block.startswith("- "):]:
            if is_list_of_promises or "**cannot**" in item and not item.endswith(":"):
                yield " ".join(item.split())
        is_list_of_promises = block.endswith("**cannot**:")


def paths_of(name):
    folder, _, stem = name.rpartition("/")
    return {f"test/system/{folder}/test_{stem}.py", f"test/{folder}/test_{stem}.py",
            f"test/{name}.c"}


def test_each_promise_names_a_test_that_exists():
    text, files = lint.read("docs/internals/threats.md"), set(lint.project_files(".py", ".c"))
    found = list(promises(text))
    assert len(found) > 20
    assert_clean([f"no test is named for: {one}" for one in found if not TEST.search(one)] +
                 [f"there is no test {name}" for name in TEST.findall(text)
                  if not paths_of(name) & files], "Name the test that attacks the promise.")
