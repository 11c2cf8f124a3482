# SPDX-License-Identifier: Apache-2.0
"""A frame for tests that are many small cases: each runs, each failure is told, none stops the
others. No case at all is a failure too."""

import functools
import inspect
import os
import pty
import subprocess
import termios

import pytest

from wefttest import SOURCE

LACKING = []  # programs without which some cases cannot run


def table(rows):
    def add(function):
        @pytest.mark.parametrize("row", [pytest.param(row[1:], id=row[0]) for row in rows])
        def test(row):
            function(*row)
        return test
    return add


def equal(have, want, what):
    if have != want:
        raise AssertionError(f"{what} is\n  {have!r}\nand should be\n  {want!r}")


def contains(have, part, what):
    if part not in have:
        raise AssertionError(f"{what} should contain {part!r} and is\n  {have!r}")


def builds(*variables):
    """Build directories from the environment; by hand, the usual one."""
    found = [os.environ[v] for v in variables if os.environ.get(v)]
    return found or [os.path.join(SOURCE, "build")]


def programs(*where):
    """A program in each build of this test: the release one, and the sanitized one if asked for."""
    return [os.path.join(build, *where) for build in builds("WEFT_BUILD", "WEFT_BUILD_SANITIZED")]


def with_each(those):
    """A decorator: the function once for each of these, which is then its first argument."""
    def decorate(function):
        @functools.wraps(function)
        def run(*arguments):
            for program in those:
                function(program, *arguments)
        run.__signature__ = inspect.Signature([*inspect.signature(function).parameters.values()][1:])
        return run
    return decorate


def on_terminal(columns, *command):
    """The output on a terminal of that width. TERM is not set, so it has no colours."""
    ours, theirs = pty.openpty()
    termios.tcsetwinsize(theirs, (50, columns))
    text = b""
    with subprocess.Popen(command, stdout=theirs, env={"PATH": os.environ["PATH"]}) as process:
        os.close(theirs)
        try:
            while part := os.read(ours, 4096):
                text += part
        except OSError:  # how a terminal ends
            pass
    os.close(ours)
    equal(process.returncode, 0, "end")
    return text.decode(errors="surrogateescape").replace("\r\n", "\n")


class Netns:
    """A network namespace that lives as long as a process of ours, and its path."""

    def __init__(self):
        self.holder = subprocess.Popen(["unshare", "--net", "sh", "-c", "echo ready; exec cat"],
                                       stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.holder.stdout.readline()
        self.path = f"/proc/{self.holder.pid}/ns/net"

    def close(self):
        self.holder.stdin.close()
        self.holder.wait()
        self.holder.stdout.close()
