# SPDX-License-Identifier: Apache-2.0
"""Runs several test files at once, but only as many as the machine has cores for.

A job is the tests of one file, or of one mark `shares`, that need the same build. Each job has a
guard (guard.py), which forks the worker that runs the tests. The worker writes pytest's reports to
a pipe, one line each, and this process hands them to pytest as if the tests had run here. So the
usual options work, and no test can change the process of another job.

All tests that need the same guest kernel are one job too, so that it boots once. Their worker is a
pytest in that guest, and writes the same lines. The default guest has a job for each folder, since
all of its tests in a row would take most of the release check's two hours.

With --pdb or --setup-show the tests run in this process, one after another and without a guard.
"""

import gc
import json
import os
import pathlib
import select
import signal
import sys
import time
import traceback

import pytest

from wefttest import SOURCE, Skip, owned, screens
from wefttest.place import why_no_namespaces
from wefttest.runner import guard, selection
from wefttest.runner.output import WorkerOutput
from wefttest.vm import guest
from wefttest.wait import idle_s

REPORT, PROBLEM, SCREEN = "weft-report ", "weft-problem ", "weft-screen "
GRACE_S = 60  # beyond the limits of a job's tests, for a worker that does not react to them
LOOK_S = 2  # between two looks at how busy the machine is
OVERBOOKED = 3  # the most that may be booked, as a multiple of the cores
CROWDED = 3  # runnable threads for each processor
SANITIZER_OPTIONS = {
    "ASAN_OPTIONS": "detect_leaks=1:detect_stack_use_after_return=1:strict_string_checks=1",
    "UBSAN_OPTIONS": "print_stacktrace=1:halt_on_error=1",
    # Another user's program cannot write its counters, and must not print that in a test.
    "GCOV_ERROR_FILE": "/dev/null",
}


def interrupt(*_):
    """Ends the run as Ctrl-C does. A second signal must not cut the clean-up short."""
    for number in owned.INTERRUPTS:
        signal.signal(number, signal.SIG_IGN)
    raise KeyboardInterrupt


def guest_options(item):
    """The arguments of guest.run() for this test, or None if it runs on this kernel."""
    if guest.EMULATED:
        return None
    if mark := item.get_closest_marker("guest"):
        return mark.kwargs
    if item.config.option.guest:
        return {"kernel": item.config.option.guest}
    mark = item.get_closest_marker("kernel")
    if not mark or why_no_namespaces():
        return None
    unwanted = [mark.kwargs["without"]] if mark.kwargs else []
    if all(map(guest.host_has, mark.args)) and not any(map(guest.host_has, unwanted)):
        return None
    return {"without": unwanted} if unwanted else {}


def make_report(item, outcome, text):
    """The report for a test whose worker has written none."""
    reason = (str(item.path), 0, text) if outcome == "skipped" else text
    return pytest.TestReport(item.nodeid, item.location, {}, outcome, reason, "call")


def describe_position(interruption):
    """Where in our own files a test was waiting."""
    frames = [frame for frame in traceback.extract_tb(interruption.__traceback__)
              if frame.filename.startswith(f"{SOURCE}/test/") and frame.filename != __file__]
    return "".join(["interrupted at:\n", *traceback.format_list(frames)])


class ReportWriter:
    """Sends the worker's reports to the process that shows them."""

    def __init__(self, config, pipe):
        self.config, self.pipe = config, pipe

    def write(self, kind, data):
        # The first line break ends whatever a guest's programs have left unfinished.
        self.pipe.write(f"\n{kind}{json.dumps(data)}\n".encode())
        self.pipe.flush()

    def pytest_runtest_logreport(self, report):
        while guest.EMULATED and screens.blessed:
            self.write(SCREEN, screens.blessed.pop(0))
        if report.passed and not self.config.option.reportchars.strip("N"):
            report.sections = []  # nobody reads this output
        self.write(REPORT, self.config.hook.pytest_report_to_serializable(config=self.config,
                                                                          report=report))


def run_tests(items):
    """Runs them in this process. A story goes on after a failed step, because many of the later
    steps do not depend on it."""
    for item, following in zip(items, [*items[1:], None]):
        if not guest.EMULATED:
            os.environ["WEFT_TEST_BUILD"] = selection.build_for(item)
        item.config.hook.pytest_runtest_protocol(item=item, nextitem=following)
        if item.session.shouldfail or item.session.shouldstop:
            break


def redirect_reports(config, pipe):
    """From now on this process prints no results, and sends them to the pipe."""
    writer = ReportWriter(config, pipe)
    config.pluginmanager.register(WorkerOutput())
    config.pluginmanager.register(writer)
    return writer


class Job:
    def __init__(self, items, in_guest):
        self.items, self.in_guest = items, in_guest
        self.config = items[0].config
        self.cores = max(map(selection.cores, items))
        if in_guest is not None:
            self.cores = max(self.cores, min(1, self.config.option.cores))  # for QEMU
        self.limit_s = sum(map(selection.time_limit_s, items))
        self.is_exclusive = any(selection.has_mark(item, "exclusive") for item in items)
        self.name = items[0].nodeid
        self.received = b""

    def start(self):
        self.fd, theirs = os.pipe()
        self.begun = time.monotonic()
        sys.stdout.flush()
        self.pid = guard.start(self.work, self.limit_s + GRACE_S, theirs, PROBLEM)
        os.close(theirs)

    def work(self, pipe):
        """Runs in the worker."""
        for number in owned.INTERRUPTS:
            signal.signal(number, interrupt)
        writer = redirect_reports(self.config, pipe)
        try:
            if self.in_guest is None:
                run_tests(self.items)
            else:
                self.run_in_guest(writer)
        except KeyboardInterrupt as interruption:
            writer.write(PROBLEM, describe_position(interruption))
            last = self.items[-1]
            last.ihook.pytest_runtest_teardown(item=last, nextitem=None)  # ends all fixtures
        except BaseException:
            writer.write(PROBLEM, traceback.format_exc())
        finally:
            owned.close_all()

    def run_in_guest(self, writer):
        os.environ["WEFT_TEST_BUILD"] = selection.build_for(self.items[0])
        ids = [f"{self.config.rootpath}/{item.nodeid}" for item in self.items]
        try:
            for item in {item.path: item for item in self.items}.values():
                item.ihook.pytest_before_guest()
            options = ("--report-lines", "--no-summary", f"-r{self.config.option.reportchars}")
            guest.run(guest.pytest_command(*options, *ids), stdout=writer.pipe, **self.in_guest,
                      silence_s=max(map(selection.time_limit_s, self.items)) + GRACE_S)
        except (Skip, pytest.skip.Exception) as reason:
            for item in self.items:
                writer.pytest_runtest_logreport(make_report(item, "skipped", str(reason)))

    def receive(self):
        """Returns False when the guard has ended."""
        data = os.read(self.fd, 1 << 16)
        self.received += data
        return bool(data)

    def finish(self):
        """Waits for the guard, and notes what the job has cost."""
        os.close(self.fd)
        usage = os.wait4(self.pid, 0)[2]
        self.cpu_s, self.wall_s = usage.ru_utime + usage.ru_stime, time.monotonic() - self.begun

    def parse(self):
        """Returns the reports of each test, and the text that explains a failure of the job."""
        reports, problems, other = {item.nodeid: [] for item in self.items}, [], []
        for line in self.received.decode(errors="replace").splitlines():
            if line.startswith(REPORT) and line.endswith("}"):
                report = self.config.hook.pytest_report_from_serializable(
                    config=self.config, data=json.loads(line.removeprefix(REPORT)))
                if report.skipped:
                    report.longrepr = tuple(report.longrepr)  # JSON has made it a list
                reports.get(report.nodeid, []).append(report)  # a guest may add a story's steps
            elif line.startswith(SCREEN):
                path, title, text = json.loads(line.removeprefix(SCREEN))
                screens.save(pathlib.Path(path), title, text)
            elif line.startswith(PROBLEM):
                problems.append(json.loads(line.removeprefix(PROBLEM)))
            elif line:
                other.append(line)
        return reports, problems, other

    def publish(self):
        reports, problems, other = self.parse()
        for item in self.items:
            own = reports[item.nodeid]
            has_result = any(one.when == "call" or not one.passed for one in own)
            if not has_result and item.session.shouldfail:
                break  # --exitfirst has stopped the worker too
            if not has_result:
                text = "\n".join([*other[-50:], *problems, "the test did not run to its end"])
                own.append(make_report(item, "failed", text))
                problems = other = []
            elif problems and item is self.items[-1]:
                own.append(make_report(item, "failed", "\n".join(problems)))
            item.ihook.pytest_runtest_logstart(nodeid=item.nodeid, location=item.location)
            for report in own:
                item.ihook.pytest_runtest_logreport(report=report)
            item.ihook.pytest_runtest_logfinish(nodeid=item.nodeid, location=item.location)


def make_jobs(items):
    """Tests that mostly wait for timers come first, so that the others fill the gaps. Among the
    others the longest come first, so that none runs alone at the end."""
    groups = {}
    for item in items:
        in_guest = guest_options(item)
        place = item.path if in_guest is None else None if in_guest else item.path.parent
        key = (selection.mark_value(item, "shares", place), selection.build_for(item),
               json.dumps(in_guest))
        groups.setdefault(key, []).append(item)
    jobs = [Job(some, guest_options(some[0])) for some in groups.values()]
    return sorted(jobs, key=lambda job: (job.is_exclusive, min(job.cores, 1), -job.limit_s))


def record_usage(config, job):
    """For choosing the mark `cores`: see test/README.md."""
    line = (f"{job.wall_s:6.1f} s, {job.cpu_s / job.wall_s:.2f} of {job.cores:.2f} cores  "
            f"{job.name}\n")
    with open(config.cache.mkdir("weft") / "usage.txt", "a", encoding="utf-8") as f:
        f.write(line)


class Idleness:
    """A job seldom uses all that it has booked, and the rest would be wasted."""

    def __init__(self):
        self.looked_at, self.idle_before_s = time.monotonic(), idle_s()

    def has_room(self):
        """Whether an eighth of the machine was idle since the last look. It says so only once."""
        passed_s, idle_before_s = time.monotonic() - self.looked_at, self.idle_before_s
        if passed_s < LOOK_S:
            return False
        self.looked_at, self.idle_before_s = time.monotonic(), idle_s()
        return self.idle_before_s - idle_before_s > passed_s / 8


def is_crowded():
    """Jobs are busiest when they begin. Twenty at once would starve each other for seconds, and
    Weft's own time-outs would expire."""
    with open("/proc/loadavg", encoding="ascii") as f:
        runnable = int(f.read().split()[3].partition("/")[0])
    return runnable > CROWDED * os.cpu_count()


def next_job(waiting, running, cores):
    """The first job that fits, or None."""
    if any(job.is_exclusive for job in running) or (running and is_crowded()):
        return None
    free = cores - sum(job.cores for job in running) + 1e-9
    return next((job for job in waiting
                 if job.cores <= free and not (job.is_exclusive and running)), None)


def resume(jobs, record):
    """Publishes the jobs that an interrupted check has finished, and returns the others."""
    waiting = [job for job in jobs if not record.restore(job)]
    if len(waiting) < len(jobs):
        print(f"Going on with the check that was interrupted after {record.earlier_s / 60:.0f} "
              f"minutes. To begin anew, delete {os.path.relpath(record.path)}.")
    for job in jobs:
        if job not in waiting:
            job.publish()
    return waiting


def run_jobs(session, jobs, record):
    def start(job):
        with owned.interrupts_blocked():
            job.start()
            running[job.fd] = job
        waiting.remove(job)

    waiting, running, idleness = list(jobs), {}, Idleness()
    cores = session.config.option.cores
    may_overbook = cores == len(os.sched_getaffinity(0))
    try:
        while waiting or running:
            while job := next_job(waiting, running.values(), cores):
                start(job)
            if may_overbook and idleness.has_room() and (
                    job := next_job(waiting, running.values(), OVERBOOKED * cores)):
                start(job)
            for fd in select.select(list(running), [], [], LOOK_S)[0]:
                if not running[fd].receive():
                    job = running.pop(fd)
                    job.finish()
                    job.publish()
                    record_usage(session.config, job)
                    if record:
                        record.add(job)
            if session.shouldfail:
                break
    finally:
        for job in running.values():
            os.kill(job.pid, signal.SIGTERM)
        for job in running.values():
            while job.receive():
                pass
            job.finish()
            print(*job.parse()[1][:1], end="")


def run(session, record):
    config = session.config
    os.environ.update({**SANITIZER_OPTIONS, **os.environ})
    if config.option.report_lines:
        redirect_reports(config, open(os.dup(1), "wb"))
        run_tests(session.items)
    elif config.option.usepdb or config.option.trace or config.option.setupshow:
        run_tests(session.items)
    else:
        (config.cache.mkdir("weft") / "usage.txt").write_text("")
        gc.freeze()  # or each worker would copy all pages that hold the collected tests
        jobs = make_jobs(session.items)
        run_jobs(session, resume(jobs, record) if record else jobs, record)
        if record:
            record.finish(jobs)
