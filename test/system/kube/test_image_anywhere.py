# SPDX-License-Identifier: Apache-2.0
"""The container image is the same to the last bit when it is built from two copies of the sources,
in directories of other names and depths, each with a build of its own."""

import os
import shutil
import subprocess
import tempfile

import pytest

from wefttest import SOURCE, step

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(900)]

PLACES = ("one", "another/place/of-a-longer-name")


def left_out(directory, names):
    top = directory == SOURCE
    return [name for name in names if name == "__pycache__" or top and
            (name == ".git" or name.startswith("build"))]


def build_copy(tmp, place):
    """The archive's content"""
    copy = os.path.join(tmp, place)
    shutil.copytree(SOURCE, copy, symlinks=True, ignore=left_out)
    out = os.path.join(tmp, "image.tar")
    env = {name: value for name, value in os.environ.items() if name != "WEFT_BUILD"}
    done = subprocess.run([os.path.join(copy, "deploy/image/build"), "--out", out], env=env,
                          text=True, stdout=subprocess.PIPE, check=True)
    step(f"{place}: {done.stdout.splitlines()[-2]}")
    with open(out, "rb") as f:
        return f.read()


def test_image_anywhere():
    with tempfile.TemporaryDirectory() as tmp:
        first, second = [build_copy(tmp, place) for place in PLACES]
        assert first == second, "the two archives differ"
