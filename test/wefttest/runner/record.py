# SPDX-License-Identifier: Apache-2.0
"""The record of a release check: it lets an interrupted check go on, and ends up in the manual.

Whenever a job ends, all that its worker has written is added to a file in pytest's cache. The next
check of the same sources publishes those jobs again instead of running them, so a failure is never
forgotten or tried again. A check that reaches its end removes the file.
"""

import collections
import datetime
import hashlib
import json
import os
import pathlib
import platform
import re
import subprocess
import textwrap
import time

from wefttest import SOURCE
from wefttest.runner import suites

PAGE = "docs/reference/tested.md"
BEGIN, END = "<!-- test/run --release writes from here -->\n", "<!-- to here -->\n"
WIDTH = 100


def is_whole_check(config):
    options = config.option
    return options.release and not any((options.file_or_dir, options.keyword, options.markexpr,
                                        options.deselect, options.lf, options.maxfail))


def git(*arguments):
    return subprocess.run(["git", *arguments], cwd=SOURCE, capture_output=True, text=True,
                          errors="replace", check=False).stdout


def describe_sources():
    """The page itself does not count, since the last check has changed it."""
    others = ("--", ".", f":!{PAGE}")
    commit = git("rev-parse", "--short=8", "HEAD").strip() or "unknown"
    changes = git("status", "--porcelain", *others) + git("diff", "HEAD", *others)
    digest = hashlib.sha256(changes.encode()).hexdigest()[:8]
    return f"commit `{commit}`" + (f" with uncommitted changes ({digest})" if changes else "")


class Record:
    def __init__(self, config):
        self.path = config.cache.mkdir("weft") / "release.jsonl"
        self.sources = describe_sources()
        # A power cut may have left the last line incomplete.
        lines = self.path.read_text().split("\n")[:-1] if self.path.exists() else []
        entries = [entry for entry in map(json.loads, lines) if entry["sources"] == self.sources]
        self.path.write_text("".join(f"{json.dumps(entry)}\n" for entry in entries))
        self.entries = {entry["tests"]: entry for entry in entries}
        self.earlier_s = max((entry["at_s"] for entry in entries), default=0)
        self.begun = time.monotonic()

    def elapsed_s(self):
        return self.earlier_s + time.monotonic() - self.begun

    def restore(self, job):
        """Returns False if the job has yet to run."""
        if entry := self.entries.get(job.name):
            job.received, job.cpu_s = entry["received"].encode(), entry["cpu_s"]
        return bool(entry)

    def add(self, job):
        entry = {"sources": self.sources, "tests": job.name, "at_s": self.elapsed_s(),
                 "cpu_s": job.cpu_s, "received": job.received.decode(errors="replace")}
        with open(self.path, "a", encoding="utf-8") as f:
            print(json.dumps(entry), file=f)

    def introduction(self, summary):
        system = platform.freedesktop_os_release()["PRETTY_NAME"]
        linux = re.match(r"\d+\.\d+", platform.release())[0]
        return (f"The last release check ran on {self.sources}, on {datetime.date.today()}, with "
                f"{system}, Linux {linux} and {len(os.sched_getaffinity(0))} cores. It took "
                f"{self.elapsed_s() / 60:.0f} minutes{' in several parts' * bool(self.earlier_s)}, "
                f"and ended with **{summary.last_line()}**.")

    def finish(self, jobs, summary):
        """Rewrites the manual's table."""
        counts = collections.defaultdict(collections.Counter)
        for job in jobs:
            counts[suites.of(job.items[0].path)]["cpu_s"] += job.cpu_s
            for item in job.items:
                counts[suites.of(item.path)][summary.outcome(item.nodeid)] += 1
        lines = [textwrap.fill(self.introduction(summary), WIDTH), "",
                 "| Subject | Passed | Failed | Skipped | Minutes of CPU time |",
                 "|---|---|---|---|---|"]
        lines += [f"| `{suite}` | {n['passed']} | {n['failed']} | {n['skipped']} | "
                  f"{n['cpu_s'] / 60:.1f} |" for suite, n in sorted(counts.items())]
        for outcome in ("failed", "skipped"):
            if tests := [test for test in summary.chosen if summary.outcome(test) == outcome]:
                lines += ["", f"These tests {'were ' * (outcome == 'skipped')}{outcome}:", "",
                          *(f"- `{test}`" for test in tests)]
        page = pathlib.Path(SOURCE, PAGE)
        before, _, rest = page.read_text().partition(BEGIN)
        page.write_text("\n".join([before + BEGIN, *lines, "", END + rest.partition(END)[2]]))
        self.path.unlink()
        print(f"\nThe results are in {PAGE}.")
