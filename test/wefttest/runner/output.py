# SPDX-License-Identifier: Apache-2.0
"""Keeps a worker's output apart from that of the others.

A forked worker inherits pytest's terminal, and the files in which pytest captures what tests print.
It must write to neither. pytest offers no way to replace them, so this plugin redirects the output
around the hooks that would use them.
"""

import contextlib
import os
import sys
import tempfile

import pytest


@contextlib.contextmanager
def redirected(file):
    """This covers child processes too."""
    saved = {fd: os.dup(fd) for fd in (1, 2)}
    for fd in saved:
        os.dup2(file.fileno(), fd)
    try:
        with contextlib.redirect_stdout(file), contextlib.redirect_stderr(file):
            yield
    finally:
        for stream in (file, sys.__stdout__):
            stream.flush()
        for fd, original in saved.items():
            os.dup2(original, fd)
            os.close(original)


class WorkerOutput:
    def __init__(self):
        self.nowhere = open(os.devnull, "w", encoding="utf-8")
        self.file = tempfile.TemporaryFile("a+", buffering=1, encoding="utf-8", errors="replace")
        self.read_bytes = 0

    def capture(self, item, when):
        if item.config.option.capture == "no":
            yield
            return
        with redirected(self.file):
            yield
        size = os.fstat(self.file.fileno()).st_size
        printed = os.pread(self.file.fileno(), size - self.read_bytes, self.read_bytes)
        self.read_bytes = size
        item.add_report_section(when, "output", printed.decode(errors="replace"))

    @pytest.hookimpl(hookwrapper=True, trylast=True)
    def pytest_runtest_setup(self, item):
        yield from self.capture(item, "setup")

    @pytest.hookimpl(hookwrapper=True, trylast=True)
    def pytest_runtest_call(self, item):
        yield from self.capture(item, "call")

    @pytest.hookimpl(hookwrapper=True, trylast=True)
    def pytest_runtest_teardown(self, item):
        yield from self.capture(item, "teardown")

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_logreport(self):
        with redirected(self.nowhere):
            yield

    pytest_runtest_logstart = pytest_runtest_logfinish = pytest_runtest_logreport
