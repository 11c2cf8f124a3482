# SPDX-License-Identifier: Apache-2.0
"""Waiting for events. A limit only ends a test that hangs, so choose it generously: a time that
Weft promises is checked in the simulator or in test/bench.

A test that hangs leaves the machine idle, and a test that is merely slow does not. So a limit
counts only the time in which no processor had anything to do.
"""

import os
import select
import subprocess
import sys
import time

POLL_S = 0.02
SLOWEST = 5  # a limit ends after this multiple at the latest, because a program may hang in a loop
CLOSE_CALL = 0.7  # a wait that needs more of its limit is logged: it may race with a timer
# In a guest kernel, each start of a program costs the host a tenth of a CPU second.
EMULATED = "WEFT_GUEST" in os.environ


class RigError(AssertionError):
    """A command failed, or something that a test waited for did not happen."""


class NotYet(str):
    """A falsy answer of a wait_until condition that says what is still missing."""

    def __bool__(self):
        return False

    def __getitem__(self, key):
        raise RigError(f"no '{key}': {self}")


def idle_s():
    """How long our processors have been idle since the boot, on average."""
    ours = {f"cpu{number}" for number in os.sched_getaffinity(0)}
    with open("/proc/stat", encoding="ascii") as f:
        ticks = [int(line.split()[4]) for line in f if line.partition(" ")[0] in ours]
    return sum(ticks) / len(ours) / os.sysconf("SC_CLK_TCK")


class Deadline:
    def __init__(self, seconds):
        self.seconds, self.begun, self.idle_before_s = seconds, time.monotonic(), idle_s()

    @property
    def left_s(self):
        """At least. After sleeping for so long, ask again."""
        passed_s = time.monotonic() - self.begun
        busy_s = (passed_s - (idle_s() - self.idle_before_s)) * len(os.sched_getaffinity(0))
        return max(0, self.seconds - max(passed_s - max(0, busy_s), passed_s / SLOWEST))

    def is_over(self):
        return self.left_s == 0

    def wait_readable(self, *fds):
        """Returns those that have something to read, which is none if the deadline has passed."""
        while not (ready := select.select(fds, [], [], self.left_s)[0]) and not self.is_over():
            pass
        return ready


class Process(subprocess.Popen):
    """Its time-outs are Deadlines."""

    def patiently(self, wait, seconds):
        deadline = seconds and Deadline(seconds)
        while True:
            try:
                return wait(timeout=deadline.left_s if deadline else seconds)
            except subprocess.TimeoutExpired:
                if not deadline or deadline.is_over():
                    raise subprocess.TimeoutExpired(self.args, seconds) from None

    def wait(self, timeout=None):
        return self.patiently(super().wait, timeout)

    def communicate(self, input=None, timeout=None):
        if input is not None:  # after a time-out, Popen would not send the rest of it
            return super().communicate(input, timeout and SLOWEST * timeout)
        return self.patiently(super().communicate, timeout)


def wait_until(condition, seconds, what, processes=(), poll_s=None):
    """Polls until condition() is truthy, and returns its value.

    The wait fails at once if one of `processes` ends. Most conditions start programs, so a long
    wait polls less often, unless `poll_s` is given. A time-out quotes the last NotYet.
    """
    deadline, begun = Deadline(seconds), time.monotonic()
    fds = [os.pidfd_open(p.pid) for p in processes if p.poll() is None]
    try:
        while True:
            is_last_try = deadline.is_over()  # a slow condition gets one look after the deadline
            value = condition()
            waited_s = time.monotonic() - begun
            if value:
                if deadline.left_s < (1 - CLOSE_CALL) * seconds:
                    print(f"close call: {what}: {waited_s:.1f} of {seconds} s", file=sys.stderr)
                return value
            for process in processes:
                if process.poll() is not None:
                    raise RigError(f"{what}: {os.path.basename(str(process.args[-1]))} "
                                   f"(pid {process.pid}) ended with {process.returncode}")
            if is_last_try:
                reason = f" ({value})" if isinstance(value, str) and len(value) else ""
                raise RigError(f"{what}: not within {seconds} s{reason}")
            pause_s = poll_s or min(POLL_S + waited_s / 5, seconds / 20, 0.5)
            if EMULATED:
                pause_s = max(pause_s, 0.1, min(waited_s / 2, seconds / 20, 2))
            select.select(fds, [], [], pause_s)
    finally:
        for fd in fds:
            os.close(fd)
