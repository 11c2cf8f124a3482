# SPDX-License-Identifier: Apache-2.0
"""Further processes for the tests that only compute, and for those that mostly wait. A lane has its
own children and run id, so each leftover still has one owner."""

import contextlib
import multiprocessing
import multiprocessing.connection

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

    def collect(self):
        while self.waiting and self.pipe.poll():
            try:
                result = self.pipe.recv()
            except EOFError:
                result = self.waiting[0], "failed", "the process of its lane died", None, 0
            del self.waiting[0]
            self.report.finished(*result)

    def done(self):
        """After an interrupt, the tests that have ended still count."""
        with contextlib.suppress(EOFError):
            while True:
                self.report.finished(*self.pipe.recv())
        self.process.join()
        processes.SPARED.discard(self.process.pid)


class Lanes:
    def __init__(self, run_all, report):
        self.run_all, self.report, self.lanes = run_all, report, []

    def start(self, tests):
        if tests:
            self.lanes.append(Lane(tests, self.run_all, self.report))

    def busy(self):
        return [lane for lane in self.lanes if lane.waiting]

    def collect(self):
        for lane in self.lanes:
            lane.collect()

    def wait(self):
        while busy := self.busy():
            self.report.started(busy[0].waiting[0])
            multiprocessing.connection.wait([lane.pipe for lane in busy])
            self.collect()

    def close(self):
        for lane in self.busy():
            lane.process.terminate()
        for lane in self.lanes:
            lane.done()


def halves(tests):
    """Two lists with about the same sum of time limits."""
    both = [], []
    for test in sorted(tests, key=lambda test: -test.time_s):
        min(both, key=lambda half: sum(other.time_s for other in half)).append(test)
    return both
