# SPDX-License-Identifier: Apache-2.0
"""Builds the previous version of Weft: the last commit that changed test/rig/previous-version."""

import os
import shutil
import subprocess

import check
from check import must, step

MARKER = "test/rig/previous-version"


def git(*argv):
    done = subprocess.run(["git", "-C", check.source_directory(), *argv], capture_output=True)
    return done.stdout if done.returncode == 0 else b""


def build(target):
    """Returns the directory of its sources; the programs are in build/ there."""
    # The first commit of a shallow clone seems to change every file, and has no parent.
    found = shutil.which("git") and git("log", "-1", "--format=%H %P", "--", MARKER).split()
    if not found or len(found) < 2:
        raise check.Skip(f"no git history back to the last change of {MARKER}")
    commit, source = found[0].decode(), os.path.join(os.environ["WEFT_TMP"], "previous")
    os.mkdir(source)
    subprocess.run(["tar", "-x"], input=git("archive", commit), cwd=source, check=True)
    for argv in ("meson setup build -Doptimization=0 -Ddebug=false", f"ninja -C build {target}"):
        done = subprocess.run(argv.split(), cwd=source, capture_output=True, text=True)
        must(done.returncode == 0, f"{argv}: {done.stdout[-2000:]}{done.stderr}")
    step(f"built {target} of {commit}")
    return source
