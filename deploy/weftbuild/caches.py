# SPDX-License-Identifier: Apache-2.0
"""What takes minutes to make and serves many runs: directories outside the checkout, each with a
hash of what made it in its name, so that another checkout makes its own."""

import contextlib
import fcntl
import hashlib
import os
import shutil

SOURCE = os.path.realpath(os.path.join(os.path.dirname(__file__), "..", ".."))


def root(name):
    """$WEFT_NAME_CACHE, else $XDG_CACHE_HOME/weft-NAME, else ~/.cache/weft-NAME"""
    base = os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")
    return os.path.abspath(os.environ.get(f"WEFT_{name.upper()}_CACHE") or
                           os.path.join(base, f"weft-{name}"))


def use_tools():
    """Puts the programs that deploy/install-packages has unpacked first in this process's PATH, and
    returns their directory."""
    tools, path = os.path.join(root("tools"), "bin"), os.environ.get("PATH", os.defpath)
    if tools not in path.split(":"):
        os.environ["PATH"] = f"{tools}:{path}"
    return tools


def key(text, paths):
    """Of a text and of files: of their names in the checkout and what is in them."""
    digest = hashlib.sha256(text.encode())
    for path in sorted(paths):
        with open(path, "rb") as f:
            digest.update(f"{os.path.relpath(path, SOURCE)}\0".encode() + f.read())
    return digest.hexdigest()[:12]


@contextlib.contextmanager
def locked(directory):
    """One build at a time; a second one waits and finds everything there."""
    os.makedirs(directory, exist_ok=True)
    with open(os.path.join(directory, "lock"), "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


@contextlib.contextmanager
def appearing(path):
    """A directory to fill, which has the name `path` once that went well, and is gone else."""
    fresh = f"{path}.new"
    shutil.rmtree(fresh, ignore_errors=True)
    os.mkdir(fresh)
    try:
        yield fresh
        os.rename(fresh, path)
    finally:
        shutil.rmtree(fresh, ignore_errors=True)
