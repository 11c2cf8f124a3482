# SPDX-License-Identifier: Apache-2.0
"""The image does not depend on where the sources are."""

import filecmp
import os
import shutil
import subprocess

import pytest

from wefttest import SOURCE

pytestmark = [pytest.mark.root, pytest.mark.search("builds"), pytest.mark.cores(2),
              pytest.mark.time_limit(900)]


def not_sources(directory, names):
    if directory == SOURCE:
        return [name for name in names if name == ".git" or name.startswith("build")]
    return ["__pycache__"]


def build_from_copy(copy):
    shutil.copytree(SOURCE, copy, symlinks=True, ignore=not_sources)
    env = {name: value for name, value in os.environ.items() if name != "WEFT_BUILD"}
    archive = copy.with_suffix(".tar")
    subprocess.run([copy / "deploy/packaging/image/build", "--out", archive], env=env, check=True)
    return archive


def test_two_checkouts_build_the_same_image(tmp_path):
    first = build_from_copy(tmp_path / "one")
    second = build_from_copy(tmp_path / "another/place/of-a-longer-name")
    assert filecmp.cmp(first, second, shallow=False)
