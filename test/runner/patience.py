# SPDX-License-Identifier: Apache-2.0
"""How long to wait on a machine that has other work, too.

A budget counts the seconds in which somebody who wants a CPU gets one: with 15 programs at work on
two CPUs a second counts for two fifteenths. So a budget says how much a thing may take, and no
machine's load; what hangs is still found on any machine."""

import os
import select
import subprocess
import time

LEAST_SHARE = 0.1  # whoever hangs may itself be the load
LOOK_S = 0.2       # between two looks at the load


def share(cpus, wanting):
    """Which part of a CPU falls to each who wants one; 1 where there is no queue."""
    return min(1.0, max(LEAST_SHARE, cpus / max(1, wanting)))


def runnable():
    """The number of threads that want a CPU now, including ours."""
    with open("/proc/loadavg", encoding="ascii") as f:
        return int(f.read().split()[3].split("/")[0])


def share_now():
    return share(os.cpu_count(), runnable())


class Patience:
    """A budget of seconds that is spent from now on. Ask often: the load of the moment counts."""

    def __init__(self, seconds):
        self.left_s = seconds
        self.seen = time.monotonic()

    def is_over(self):
        now = time.monotonic()
        self.left_s -= (now - self.seen) * share_now()
        self.seen = now
        return self.left_s <= 0

    def wait_readable(self, fd):
        """False when the budget is spent before there is something to read."""
        while not select.select([fd], [], [], LOOK_S)[0]:
            if self.is_over():
                return False
        return True


def communicate(process, seconds):
    """As Popen.communicate, with a budget. Its input must be a file: what has not been written to a
    pipe when a look at the load is due would never be."""
    patience = Patience(seconds)
    while True:
        try:
            return process.communicate(timeout=LOOK_S)
        except subprocess.TimeoutExpired:
            if patience.is_over():
                raise
