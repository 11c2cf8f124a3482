# SPDX-License-Identifier: Apache-2.0
"""Caches slow build results in directories outside the checkout. Each directory's name contains a
hash of its inputs, so checkouts share a result only if their inputs are the same."""

import contextlib
import fcntl
import hashlib
import os
import shutil

SOURCE = os.path.realpath(os.path.join(os.path.dirname(__file__), "../../.."))


def root(name):
    """Returns a cache's directory: $WEFT_NAME_CACHE if set, otherwise weft-NAME in $XDG_CACHE_HOME
    or ~/.cache."""
    base = os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")
    return os.path.abspath(os.environ.get(f"WEFT_{name.upper()}_CACHE") or
                           os.path.join(base, f"weft-{name}"))


def use_tools():
    """Puts the programs that deploy/packaging/install-packages has unpacked first in this process's
    PATH, and returns their directory."""
    tools, path = os.path.join(root("tools"), "bin"), os.environ.get("PATH", os.defpath)
    if tools not in path.split(":"):
        os.environ["PATH"] = f"{tools}:{path}"
    return tools


def key(text, paths):
    """Returns a cache key: a hash of `text`, and of the files' relative paths and contents."""
    digest = hashlib.sha256(text.encode())
    for path in sorted(paths):
        with open(path, "rb") as f:
            digest.update(f"{os.path.relpath(path, SOURCE)}\0".encode() + f.read())
    return digest.hexdigest()[:12]


@contextlib.contextmanager
def locked(directory):
    """Locks a cache directory, so that a concurrent build waits and can then reuse the result."""
    os.makedirs(directory, exist_ok=True)
    with open(os.path.join(directory, "lock"), "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


@contextlib.contextmanager
def appearing(path):
    """Yields a temporary directory, which is renamed to `path` on success and deleted on
    failure."""
    fresh = f"{path}.new"
    shutil.rmtree(fresh, ignore_errors=True)
    os.mkdir(fresh)
    try:
        yield fresh
        os.rename(fresh, path)
    finally:
        shutil.rmtree(fresh, ignore_errors=True)
