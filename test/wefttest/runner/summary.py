# SPDX-License-Identifier: Apache-2.0
"""Names the skipped and failed tests, and ends the output with "N passed, N failed, N skipped"."""

import collections
import os
import shlex
import textwrap

import pytest

from wefttest.runner import record, selection

WIDTH = 90


class Summary:
    def __init__(self, config):
        self.config = config
        self.chosen, self.passed, self.failed = [], set(), set()
        self.skipped = {}  # the reason, by test
        self.steps = []  # of stories
        self.exit_code = None

    def pytest_collection_finish(self, session):
        self.chosen = [item.nodeid for item in session.items]
        self.steps = [item for item in session.items if selection.has_mark(item, "story")]

    def pytest_runtest_logreport(self, report):
        if report.failed:
            self.failed.add(report.nodeid)
        elif report.skipped:
            self.skipped[report.nodeid] = report.longrepr[2].removeprefix("Skipped: ")
        elif report.when == "call":
            self.passed.add(report.nodeid)

    def may_skip(self, test):
        """The release check installs its tools, so no test may say that it lacks one."""
        options = self.config.option
        return not (options.no_skips or options.release and options.prepare and
                    "install-packages" in self.skipped[test])

    def pytest_sessionfinish(self, session):
        if not all(map(self.may_skip, self.skipped)):
            session.exitstatus = pytest.ExitCode.TESTS_FAILED
        self.exit_code = session.exitstatus

    def outcome(self, test):
        if test in self.failed:
            return "failed"
        if test in self.skipped and self.may_skip(test):
            return "skipped"
        return "passed" if test in self.passed else "failed"

    def last_line(self):
        counts = collections.Counter(map(self.outcome, self.chosen))
        failed = max(counts["failed"], int(bool(self.exit_code)))
        return f"{counts['passed']} passed, {failed} failed, {counts['skipped']} skipped"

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
        steps = [step for step in self.steps if step.nodeid in self.failed]
        causes = {step.nodeid: first for step in steps if step is not (
            first := next(one for one in steps if selection.is_same_story(one, step)))}
        for test in filter(self.failed.__contains__, self.chosen):
            print(f"failed {test}" + (f", perhaps because {causes[test].name} did"
                                      if test in causes else ""))
        words = ["sudo"] * ("SUDO_UID" in os.environ)
        words += [f"{name}={shlex.quote(os.environ[name])}" for name in ("WEFT_SEED", "CC")
                  if name in os.environ]
        tier = selection.tier(self.config)
        program = "test/run" if self.config.option.prepare else "pytest"
        level = f"--search={self.config.option.search}" if tier == "search" else f"--{tier}"
        words += [program, *[level] * (tier != "gate"), "--last-failed"]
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
            if record.is_whole_check(self.config):
                print("To go on with this check, run the same command again.")
        print(self.last_line())
