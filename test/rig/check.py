# SPDX-License-Identifier: Apache-2.0
"""The frame of a rig test: `check.main(test)` runs it, tells its steps with seconds, shows the
agents' logs when it fails, and exits 0, 1 or 77 (skipped, with the reason as the last line)."""

import os
import re
import signal
import sys
import time
import traceback

from rig import Rig
from space import RigError, wait_until

SKIP = 77
TAIL_LINES = 40
SANITIZER_REPORT = re.compile(r"(ERROR: \w+Sanitizer|.*: runtime error: ).*(\n.*){0,40}")
BEGUN = time.monotonic()


class Skip(Exception):
    """This machine cannot run the test; the text says why."""


def step(text):
    print(f"[{time.monotonic() - BEGUN:6.1f} s] {text}", flush=True)


def seed():
    """The seed of a test's random choices. It is fixed, so that a commit always gets the same
    test. test/hunt tries others."""
    number = int(os.environ.get("WEFT_SEED") or 1)
    step(f"WEFT_SEED={number}")
    return number


def must(condition, what):
    if not condition:
        raise RigError(what)


def must_equal(have, want, what):
    if have != want:
        raise RigError(f"{what}: is\n  {have}\nand should be\n  {want}")


def source_directory():
    here = os.path.dirname(os.path.abspath(__file__))
    return os.path.realpath(os.path.join(here, "..", ".."))


def build_directory():
    return os.environ.get("WEFT_BUILD") or os.path.join(source_directory(), "build")


def is_sanitized():
    return build_directory() == os.environ.get("WEFT_BUILD_SANITIZED")


class Cluster(Rig):
    """A Rig whose agents run, and whose logs are shown when the test fails."""

    def __init__(self, nodes=3, flags=(), **options):
        self.flags = flags
        super().__init__(nodes, build_directory(), **options)

    def __enter__(self):
        super().__enter__()
        try:
            step(f"{len(self.nodes)} nodes, run {self.id}")
            self.start_agents(self.flags)
            step("agents ready")
        except BaseException:
            self.show_logs()
            self.close()
            raise
        return self

    def __exit__(self, kind, *rest):
        try:
            if kind is None and is_sanitized():
                self.check_sanitizers()
        except RigError as error:
            kind = type(error)
            raise
        finally:
            if kind not in (None, SystemExit):
                self.show_logs()
            super().__exit__(kind, *rest)

    def check_sanitizers(self):
        """An agent looks for leaks, and writes its coverage counters, only when it exits."""
        for node in self.nodes:
            if node.agent.alive:
                node.agent.process.send_signal(signal.SIGCONT)
                node.agent.process.terminate()
        for node in self.nodes:
            wait_until(lambda node=node: not node.agent.alive, 20, f"end of {node.name}'s agent")
            report = SANITIZER_REPORT.search(node.agent.log_text())
            must(not report, f"agent of {node.name}: {report and report[0]}")

    def show_logs(self):
        for node in self.nodes:
            lines = node.agent.log_text().splitlines()
            state = "runs" if node.agent.alive else "does not run"
            print(f"--- agent of {node.name} ({state}), last {TAIL_LINES} of {len(lines)} lines")
            print("\n".join(lines[-TAIL_LINES:]), flush=True)


def fail_on_difference(before, after, what):
    """Two results of Place.state(), told by what differs."""
    for part in {**before, **after}:
        if before.get(part) != after.get(part):
            raise RigError(f"{what}: {part} changed:\n  before {before.get(part)}\n"
                           f"  after  {after.get(part)}")


def main(test):
    if os.geteuid() != 0:
        print("needs root: it makes namespaces")
        sys.exit(SKIP)
    try:
        test()
    except Skip as reason:
        print(reason)
        sys.exit(SKIP)
    except RigError as error:
        print(f"FAILED: {error}", flush=True)
        traceback.print_exc(limit=-3)
        sys.exit(1)
    step("done")
