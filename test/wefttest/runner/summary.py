# SPDX-License-Identifier: Apache-2.0
"""Names the skipped and failed tests, and ends the output with "N passed, N failed, N skipped"."""

import os
import shlex
import textwrap

import pytest

from wefttest.runner import selection

WIDTH = 90


class Summary:
    def __init__(self, config):
        self.config = config
        self.chosen, self.passed, self.failed = [], set(), set()
        self.skipped = {}  # the reason, by test
        self.exit_code = None

    def pytest_collection_finish(self, session):
        self.chosen = [item.nodeid for item in session.items]

    def pytest_runtest_logreport(self, report):
        if report.failed:
            self.failed.add(report.nodeid)
        elif report.skipped:
            self.skipped[report.nodeid] = report.longrepr[2].removeprefix("Skipped: ")
        elif report.when == "call":
            self.passed.add(report.nodeid)

    def pytest_sessionfinish(self, session):
        if self.config.option.no_skips and self.skipped:
            session.exitstatus = pytest.ExitCode.TESTS_FAILED
        self.exit_code = session.exitstatus

    def print_skips(self):
        """A file is named instead of its tests if they are all skipped for the same reason."""
        by_reason = {}
        for test, reason in sorted(self.skipped.items()):
            file = test.partition("::")[0]
            siblings = [other for other in self.chosen if other.startswith(f"{file}::")]
            is_whole = all(self.skipped.get(other) == reason for other in siblings)
            by_reason.setdefault(reason, {})[file if is_whole else test] = None
        for reason, names in by_reason.items():
            print(textwrap.fill(f"skipped {', '.join(names)}: {reason}", WIDTH,
                                subsequent_indent="  ", break_on_hyphens=False,
                                break_long_words=False))

    def print_failures(self):
        for test in sorted(self.failed):
            print(f"failed {test}")
        words = ["sudo"] * ("SUDO_UID" in os.environ)
        words += [f"{name}={shlex.quote(os.environ[name])}" for name in ("WEFT_SEED", "CC")
                  if name in os.environ]
        tier = selection.tier(self.config)
        program = "test/run" if self.config.option.prepare else "pytest"
        words += [program, *[f"--{tier}"] * (tier != "gate"), "--last-failed"]
        print(f"To repeat the failed tests, run: {' '.join(words)}")

    def pytest_unconfigure(self):
        options = self.config.option
        runs_no_test = options.collectonly or options.setuponly or self.exit_code is None
        if runs_no_test or options.report_lines:
            return
        self.print_skips()
        if self.failed:
            self.print_failures()
        unfinished = set(self.chosen) - self.passed - self.failed - set(self.skipped)
        if unfinished:
            print(f"{len(unfinished)} tests did not run to their end, and count as failed")
        passed = len(self.passed - self.failed)
        skipped = 0 if options.no_skips else len(set(self.skipped) - self.failed)
        failed = max(len(self.chosen) - passed - skipped, int(self.exit_code != 0))
        print(f"{passed} passed, {failed} failed, {skipped} skipped")
