# SPDX-License-Identifier: Apache-2.0
"""Weft's options and marks, and the hooks that connect the other modules to pytest:

    selection.py  which tests run
    prepare.py    downloads and builds what they need, for test/run
    scheduler.py  runs several files at once, each in its own process
    output.py     keeps the output of those processes apart
    guard.py      fails a file that leaves something behind, and removes that
    summary.py    the last lines
    record.py     lets a release check resume, and writes its results into the manual
"""

import os
import signal

import pytest

from weftbuild import caches
from wefttest import SOURCE, Deadline, owned
from wefttest.place import why_no_namespaces
from wefttest.runner import prepare, scheduler, selection, suites
from wefttest.runner.record import Record, is_whole_check
from wefttest.runner.summary import Summary

SUMMARY = pytest.StashKey()
MARKS = """
ci: too heavy for the gate; --ci runs it
slow: only --release runs it
search(kind): it gates nothing, and only test/hunt runs it; suites.py lists the kinds
sanitized: --ci and --release run it with the sanitized build
unsanitized: it never gets the sanitized build, for example because it measures memory
root: it makes namespaces without a Cluster, and is skipped where that is not allowed
cores(n): the average number of cores that it keeps busy, such as 0.25; the default is 1
exclusive: nothing else runs beside it
time_limit(seconds): it fails after this time, which includes its fixtures; the default is 300
story: the tests of this file or class may depend on those before them
shares(name): all tests with this name run in one process, and so share its session's fixtures
kernel(*features, without=module): it runs in a guest kernel unless this one fits (vm/guest.py)
guest(**options): it always runs in a guest kernel, with these options of vm.guest.run()
"""


class Hooks:
    def pytest_before_guest(self):
        """Lets a conftest.py make, on the host, what its tests could not make in their guest."""


def pytest_addhooks(pluginmanager):
    pluginmanager.add_hookspecs(Hooks)


def pytest_addoption(parser):
    add = parser.getgroup("weft").addoption
    add("--ci", action="store_true", help="what .ci/run adds to the gate")
    add("--release", action="store_true", help="all that must hold; this takes up to two hours")
    add("--search", choices=suites.SEARCHES, metavar="KIND", help="internal: for test/hunt")
    add("--no-skips", action="store_true", help="count a skipped test as failed")
    add("--bless", action="store_true", help="rewrite the files in test/screens")
    add("--cores", type=float, default=len(os.sched_getaffinity(0)), metavar="N",
        help="use only so many cores")
    add("--coverage", action="store_true", help="use a build that counts the lines that run")
    add("--guest", metavar="KERNEL", help="run the tests on Debian's kernel 5.10, 6.1 or 6.12")
    add("--prepare", action="store_true", help="first download and build, as test/run does")
    add("--report-lines", action="store_true", help="internal: report to the pytest of the host")


def pytest_configure(config):
    for line in MARKS.strip().splitlines():
        config.addinivalue_line("markers", line)
    caches.use_tools()
    # For the programs that tests start.
    os.environ["PYTHONPATH"] = f"{SOURCE}/test:{SOURCE}/deploy/packaging"
    if not config.option.report_lines:  # a guest inherits the host's choices
        os.environ["WEFT_TIER"] = selection.tier(config)
    if config.option.bless:
        os.environ["WEFT_BLESS"] = "1"
    for number in owned.INTERRUPTS:
        if signal.getsignal(number) != signal.SIG_IGN:  # as nohup wants it
            signal.signal(number, scheduler.interrupt)
    config.pluginmanager.register(selection.Selection(config))
    config.pluginmanager.register(config.stash.setdefault(SUMMARY, Summary(config)))


@pytest.hookimpl(tryfirst=True)
def pytest_runtestloop(session):
    config, options = session.config, session.config.option
    if options.collectonly or session.testsfailed or not session.items:
        return None  # pytest's own loop reports these cases
    if options.prepare and not prepare.download(session.items, options) and (
            options.release or options.search):
        print("A tool is missing, so the tests that are skipped will count as failed.")
        options.no_skips = True
    record = Record(config, config.stash[SUMMARY]) if is_whole_check(config) else None
    if options.prepare:
        prepare.build_for(session)
    scheduler.run(session, record)
    return True


def pytest_runtest_setup(item):
    if item.get_closest_marker("root") and (reason := why_no_namespaces()):
        pytest.skip(reason)


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_protocol(item):
    def expire(*_):
        __tracebackhide__ = True
        if deadline.is_over():
            pytest.fail(f"not finished within {seconds} s")
        signal.alarm(int(deadline.left_s) + 1)

    seconds = selection.time_limit_s(item)
    deadline = Deadline(seconds)
    signal.signal(signal.SIGALRM, expire)
    signal.alarm(0 if item.config.option.usepdb else seconds)
    yield
    signal.alarm(0)


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport():
    """Adds the logs of the clusters that still run to the report of a failure."""
    report = (yield).get_result()
    if report.failed:
        report.sections += [("logs", text) for one in owned.LIVING if (text := one.describe())]
