# SPDX-License-Identifier: Apache-2.0
"""A second process for the tests that only compute. Tests with real agents mostly wait, and leave
a CPU idle. The lane has its own children and run id, so each leftover still has one owner."""

import contextlib
import multiprocessing

import processes
from report import Report


class Forwarder(Report):
    """The lane's report: only the first process prints."""

    def __init__(self, pipe):
        super().__init__(0)
        self.pipe = pipe

    def tick(self, seconds):
        pass

    def finished(self, *result):
        self.pipe.send(result)


class Lane:
    def __init__(self, tests, run_all, report):
        """run_all(tests, report) is called in the new process."""
        def work():
            processes.end_with_parent()
            try:
                run_all(tests, Forwarder(far_end))
            except KeyboardInterrupt:
                pass

        self.waiting, self.report = list(tests), report
        self.pipe, far_end = multiprocessing.Pipe(duplex=False)
        self.process = multiprocessing.get_context("fork").Process(target=work)
        self.process.start()
        processes.SPARED.add(self.process.pid)
        far_end.close()

    def collect(self, wait):
        while self.waiting and (wait or self.pipe.poll()):
            if wait:
                self.report.started(self.waiting[0])
            try:
                result = self.pipe.recv()
            except EOFError:
                result = self.waiting[0], "failed", "the runner's second process died", None, 0
            del self.waiting[0]
            self.report.finished(*result)

    def done(self):
        """After an interrupt, the tests that have ended still count."""
        if self.waiting:
            self.process.terminate()
        with contextlib.suppress(EOFError):
            while True:
                self.report.finished(*self.pipe.recv())
        self.process.join()
