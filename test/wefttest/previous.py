# SPDX-License-Identifier: Apache-2.0
"""Builds the previous version of Weft, from the commit that last froze its formats. While no
formats are frozen, the last commit stands in for it."""

import os
import shutil
import subprocess
import tempfile

from wefttest import SOURCE, Skip, formats, step

OLD = "weftd-previous"  # the name of its weftd on a host


def git(*argv):
    done = subprocess.run(["git", "-C", SOURCE, *argv], capture_output=True)
    return done.stdout if done.returncode == 0 else b""


def last_frozen_commit():
    """A commit that freezes a new version is tested against the version before it."""
    for samples in reversed(formats.frozen()):
        change = git("log", "-1", "--diff-filter=AD", "--name-status", "--format=%H", "HEAD^", "--",
                     samples / "wire.txt").decode().split()
        if change and change[1] == "A":
            return change[0]
    return "HEAD"


def build(target):
    """Returns the directory of its sources; the programs are in build/ there."""
    if not shutil.which("git") or git("rev-parse", "--is-shallow-repository") != b"false\n":
        raise Skip("no git history in which to find the last release")
    commit = last_frozen_commit()
    source = os.path.join(tempfile.gettempdir(), "previous")
    os.mkdir(source)
    subprocess.run(["tar", "-x"], input=git("archive", commit), cwd=source, check=True)
    for argv in ("meson setup build -Doptimization=0 -Ddebug=false", f"ninja -C build {target}"):
        done = subprocess.run(argv.split(), cwd=source, capture_output=True, text=True)
        assert done.returncode == 0, f"{argv}: {done.stdout[-2000:]}{done.stderr}"
    step(f"built {target} of {commit}")
    return source


def build_previous():
    """Returns the path of its weftd."""
    return os.path.join(build("agent/weftd"), "build/agent/weftd")
