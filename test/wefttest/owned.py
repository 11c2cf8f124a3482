# SPDX-License-Identifier: Apache-2.0
"""Objects that their process removes on every way out but kill -9, such as clusters."""

import atexit
import contextlib
import os
import signal
import threading

INTERRUPTS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
LIVING = []  # all that are not closed yet, the oldest first


class Owned:
    """A subclass implements remove(), and calls own() before it makes anything."""

    def own(self):
        self.owner = os.getpid()
        exit_on_signals()
        LIVING.append(self)

    def close(self):
        if self not in LIVING or os.getpid() != self.owner:
            return
        LIVING.remove(self)
        with interrupts_blocked():
            self.remove()

    def describe(self):
        """Text that helps to understand a failed test, such as the end of each log."""
        return ""


@atexit.register
def close_all():
    for owned in LIVING[::-1]:
        owned.close()


def exit_on_signals():
    """Lets SIGTERM and SIGHUP unwind the stack, unless the program handles them itself."""
    def end(number, _frame):
        raise SystemExit(128 + number)
    if threading.current_thread() is threading.main_thread():
        for number in (signal.SIGTERM, signal.SIGHUP):
            if signal.getsignal(number) == signal.SIG_DFL:
                signal.signal(number, end)


@contextlib.contextmanager
def interrupts_blocked():
    """Cleaning up takes a second, and an impatient second Ctrl-C must not cut it short."""
    before = signal.pthread_sigmask(signal.SIG_BLOCK, INTERRUPTS)
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)
