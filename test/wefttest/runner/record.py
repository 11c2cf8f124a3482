# SPDX-License-Identifier: Apache-2.0
"""The record of a release check: it lets an interrupted check go on, and ends up in the manual.

Whenever a job ends, all that its worker has written is added to a file in pytest's cache. The next
check of the same sources publishes those jobs again instead of running them, so a failure is never
forgotten or tried again. A check that reaches its end removes the file.
"""

import collections
import datetime
import json
import os
import pathlib
import platform
import re
import subprocess
import textwrap
import time

from weftbuild import caches, packing
from wefttest import SOURCE
from wefttest.runner import suites

PAGE = "docs/reference/tested.md"
BEGIN, END = "<!-- test/run --release writes from here -->\n", "<!-- to here -->\n"
WIDTH = 100
HARMLESS = re.compile(r"--release|--prepare|--no-skips|--cores(=.*)?|[\d.]+|-[qv]+")


def is_whole_check(config):
    """Any other argument may leave tests out, or change what they do."""
    how = config.invocation_params
    return (config.option.release and how.dir == config.rootpath and "WEFT_SEED" not in os.environ
            and all(map(HARMLESS.fullmatch, how.args)))


def git(*arguments):
    return subprocess.run(["git", *arguments], cwd=SOURCE, capture_output=True, text=True,
                          errors="replace", check=False).stdout


def describe_sources():
    """The page itself does not count, since the last check has changed it."""
    commit = git("rev-parse", "--short=8", "HEAD").strip() or "unknown"
    changes = git("status", "--porcelain", "--", ".", f":!{PAGE}")
    return f"commit `{commit}`" + " with uncommitted changes" * bool(changes)


def sources_key():
    names = (name for name in packing.source_files() if name != PAGE and "__pycache__" not in name)
    return caches.key(describe_sources(), [os.path.join(SOURCE, name) for name in names])


class Record:
    def __init__(self, config, summary):
        self.summary = summary
        self.path = config.cache.mkdir("weft") / "release.jsonl"
        self.sources, self.key = describe_sources(), sources_key()
        # A power cut may have left the last line incomplete.
        lines = self.path.read_text().split("\n")[:-1] if self.path.exists() else []
        entries = [entry for entry in map(json.loads, lines) if entry["key"] == self.key]
        self.path.write_text("".join(f"{json.dumps(entry)}\n" for entry in entries))
        self.entries = {entry["tests"]: entry for entry in entries}
        self.earlier_s = max((entry["at_s"] for entry in entries), default=0)
        self.begun = time.monotonic()

    def elapsed_s(self):
        return self.earlier_s + time.monotonic() - self.begun

    def restore(self, job):
        """Returns False if the job has yet to run."""
        if entry := self.entries.get(job.name):
            job.received = entry["received"].encode()
        return bool(entry)

    def add(self, job):
        entry = {"key": self.key, "tests": job.name, "at_s": self.elapsed_s(),
                 "received": job.received.decode(errors="replace")}
        with open(self.path, "a", encoding="utf-8") as f:
            print(json.dumps(entry), file=f)

    def introduction(self):
        system = platform.freedesktop_os_release()["PRETTY_NAME"]
        linux = re.match(r"\d+\.\d+", platform.release())[0]
        return (f"The last release check ran on {self.sources}, on {datetime.date.today()}, with "
                f"{system}, Linux {linux} and {len(os.sched_getaffinity(0))} cores. It took "
                f"{self.elapsed_s() / 60:.0f} minutes{' in several parts' * bool(self.earlier_s)}, "
                f"and ended with **{self.summary.last_line()}**.")

    def finish(self, jobs):
        """Rewrites the manual's table."""
        counts, summary = collections.defaultdict(collections.Counter), self.summary
        for job in jobs:
            for item in job.items:
                counts[suites.of(item.path)][summary.outcome(item.nodeid)] += 1
        lines = [textwrap.fill(self.introduction(), WIDTH), "",
                 "| Subject | Passed | Failed | Skipped |", "|---|---|---|---|"]
        lines += [f"| `{suite}` | {n['passed']} | {n['failed']} | {n['skipped']} |"
                  for suite, n in sorted(counts.items())]
        for outcome in ("failed", "skipped"):
            if tests := [test for test in summary.chosen if summary.outcome(test) == outcome]:
                lines += ["", f"These tests {'were ' * (outcome == 'skipped')}{outcome}:", "",
                          *(f"- `{test}`" for test in tests)]
        page = pathlib.Path(SOURCE, PAGE)
        before, _, rest = page.read_text().partition(BEGIN)
        page.write_text("\n".join([before + BEGIN, *lines, "", END + rest.partition(END)[2]]))
        self.path.unlink()
        print(f"\nThe results are in {PAGE}.")
