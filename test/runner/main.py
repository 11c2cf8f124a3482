# SPDX-License-Identifier: Apache-2.0
"""Builds Weft twice, as a release and with sanitizers, and lets `meson test` run the tests. Without
options it runs the gate. The last line is always "N passed, N failed, N skipped"."""

import argparse
import contextlib
import json
import os
import pathlib
import shlex
import signal
import subprocess
import sys

import discover
import guard

ROOT = str(discover.TESTS.parent)
sys.path.append(os.path.join(ROOT, "deploy"))

import building  # noqa: E402

CPUS = len(os.sched_getaffinity(0))
# Most tests wait for the agent's timers, so many of them share a CPU. In the long tier, guard.py
# also starts none while the CPUs are busy.
JOBS = {"gate": min(6 * CPUS, 32), "long": min(8 * CPUS, 32)}
EVERYTHING = ("all", "test_programs", "unit_tests")
RELEASE = ("-Doptimization=2", "-Ddebug=false", "-Dtests=false", "-Dwerror=true")
SANITIZED = ("-Db_sanitize=address,undefined", "-Db_lundef=false", "-Doptimization=1",
             "-Dwerror=true", "-Dmutants=true", "-Dc_args=-g1")  # reports need only line numbers
# What the long tests of a suite need: purposes of deploy/packages, and commands that fill a cache.
KUBERNETES = "test/kube/build --peers --suites"
NEEDS = {
    "bench": ("vm", KUBERNETES),
    "checks": ("metrics",),
    "kube": ("push registry", KUBERNETES),
    "model": ("model",),
    "package": ("deb boot cross tarball lintian podman",),
    "page": ("page",),
    "policy": ("kube", KUBERNETES),
    "readme": ("deb boot",),
    "rig": ("etcd metrics ufw firewalld",),
    "runtimes": ("podman", "test/runtimes/build"),
    "vm": ("vm deb cross vagrantfile",),
}


def parse_arguments():
    parser = argparse.ArgumentParser(prog="test/run", description=__doc__, allow_abbrev=False)
    parser.add_argument("--long", action="store_true",
                        help="also the slow tests, and more rounds of the others")
    parser.add_argument("--suite", metavar="NAME", action="append", default=[],
                        help="one suite of --long; may be repeated")
    parser.add_argument("--only", metavar="NAME", action="append", default=[],
                        help="the test of this name, or all whose names begin so; may be repeated")
    parser.add_argument("--list", action="store_true", help="print the tests and their suites")
    parser.add_argument("--no-skips", action="store_true", help="count a skipped test as failed")
    parser.add_argument("--jobs", type=int, metavar="N", help="tests that run at the same time")
    parser.add_argument("--build-dir", metavar="DIR", type=os.path.abspath,
                        default=os.path.join(ROOT, "build"),
                        help="the release build; the other one is DIR-sanitized or DIR-coverage")
    options = parser.parse_args()
    options.tier = "long" if options.long or options.suite else "gate"
    return options


def all_tests():
    """(name, suite, tier) of each test, with the names that test/meson.build gives them."""
    for kind, *row in discover.rows(discover.TESTS):
        yield tuple(row[1:4]) if kind == "script" else (
            f"{kind}/{row[0].removeprefix('fuzz_')}", kind, "gate")


def select(tests, options):
    if unknown := set(options.suite) - (suites := {suite for _, suite, _ in tests}):
        raise building.BuildError(f"there is no suite {min(unknown)}; the suites are "
                                  f"{', '.join(sorted(suites))}")
    chosen = [test for test in tests if test[1] in options.suite and test[2] != "soak"]
    for wanted in options.only:
        found = ([test for test in tests if test[0] == wanted] or
                 [test for test in tests if test[0].startswith(wanted)])
        if not found:
            raise building.BuildError(f"no test's name begins with {wanted}: see test/run --list")
        chosen += found
    return sorted(set(chosen)) or [test for test in tests
                                   if options.list or test[2] in ("gate", options.tier)]


def fetch(tests, options):
    """If one of these commands fails, it says why, and the tests that need it are skipped."""
    needs = [NEEDS.get(suite, ("",)) for _, suite, tier in tests if tier != "gate"]
    needs += [("coverage",)] * (options.tier == "long")
    purposes = sorted({purpose for need in needs for purpose in need[0].split()})
    commands = [f"deploy/install-packages {' '.join(purposes)}"] * bool(purposes)
    commands += sorted({command for need in needs for command in need[1:]})
    for command in commands:
        subprocess.run(command.split(), cwd=ROOT, check=False)


def build(screen, options, names):
    """Returns the directory of the sanitized build, which is the one that meson tests."""
    long, listing = options.tier == "long", discover.listing()
    # Only these two run unit tests many times, and need them optimised.
    targets = EVERYTHING if {"mutants", "unit/million-guests"} & set(names) else EVERYTHING[:2]
    building.make(screen, options.build_dir, RELEASE, targets, inputs=listing)
    sanitized = options.build_dir + ("-coverage" if long else "-sanitized")
    building.make(screen, sanitized, (*SANITIZED, f"-Db_coverage={str(long).lower()}"), EVERYTHING,
                  inputs=listing)
    # Empty the counters. weftd writes them under its own uid, which could not create them.
    for notes in pathlib.Path(sanitized).rglob("*.gcno"):
        with open(notes.with_suffix(".gcda"), "wb") as counters:
            os.fchmod(counters.fileno(), 0o666)
    return sanitized


def meson_test(directory, names, jobs, env):
    """Returns {name: the test's line in meson's log} of the tests that have come to an end."""
    log = os.path.join(directory, "meson-logs", "testlog-all.json")
    with contextlib.suppress(FileNotFoundError):
        os.unlink(log)
    # meson keeps the order of names on its command line, whatever their priority.
    with open(os.path.join(directory, "meson-info", "intro-tests.json"), encoding="utf-8") as f:
        priority = {test["name"]: test["priority"] for test in json.load(f)}
    names = sorted(names, key=lambda name: -priority[name])
    guard.prctl(guard.PR_SET_CHILD_SUBREAPER, 1)
    meson = subprocess.Popen(
        ["meson", "test", "-C", directory, "--setup", "all", "--no-rebuild", "--print-errorlogs",
         "--num-processes", str(jobs), *names], env={**os.environ, **env}, start_new_session=True,
        preexec_fn=lambda: guard.prctl(guard.PR_SET_PDEATHSIG, signal.SIGTERM))
    try:
        meson.wait()
    except KeyboardInterrupt:
        meson.terminate()
        with contextlib.suppress(ChildProcessError):
            while os.wait():  # the guards remove what their tests have made
                pass
    with contextlib.suppress(FileNotFoundError), open(log, encoding="utf-8") as f:
        # Each version of meson puts other words before the name.
        return {line["name"].split()[-1].split(":")[-1]: line for line in map(json.loads, f)
                if line["result"] != "INTERRUPT"}
    return {}


def report(names, results, options):
    """Returns the numbers of the tests that passed, failed and were skipped."""
    passed = [name for name in results if results[name]["result"] == "OK"]
    skipped = [name for name in results if results[name]["result"] == "SKIP"]
    reasons = {}
    for name in sorted(skipped):
        reasons.setdefault(results[name]["stdout"].strip().split("\n")[-1], []).append(name)
    for reason, some in reasons.items():
        print(f"skipped {', '.join(some)}: {reason}")
    again = ["sudo"] * ("SUDO_UID" in os.environ)
    again += [f"{name}={shlex.quote(os.environ[name])}" for name in ("WEFT_SEED", "CC")
              if name in os.environ]
    again += ["test/run", *["--long"] * (options.tier == "long"), "--only"]
    for name in sorted(set(results) - {*passed, *skipped}):
        print(f"failed {name}; repeat it with: {' '.join(again)} {name}")
    if len(results) < len(names):
        print(f"{len(names) - len(results)} tests did not run to their end, and count as failed")
    n_skipped = 0 if options.no_skips else len(skipped)
    return len(passed), len(names) - len(passed) - n_skipped, n_skipped


def run(screen, options, tests):
    names = [name for name, _, _ in tests]
    fetch(tests, options)
    screen.restart()
    sanitized = build(screen, options, names)
    screen.step(f"running {len(names)} tests")
    results = meson_test(sanitized, names, options.jobs or JOBS[options.tier], {
        "WEFT_BUILD": options.build_dir, "WEFT_BUILD_SANITIZED": sanitized,
        "WEFT_TIER": options.tier,
        "WEFT_PACED": "yes" * (options.tier == "long" and len(names) > 1)})
    return report(names, results, options)


def interrupt(*_):
    """A second signal must not cut the cleanup short."""
    for number in guard.INTERRUPTS:
        signal.signal(number, signal.SIG_IGN)
    raise KeyboardInterrupt


def main():
    for number in guard.INTERRUPTS:
        if signal.getsignal(number) != signal.SIG_IGN:  # as nohup wants it
            signal.signal(number, interrupt)
    options, screen, counts = parse_arguments(), building.Screen(sys.stdout), (0, 1, 0)
    try:
        tests = select(list(all_tests()), options)
        if options.list:
            signal.signal(signal.SIGPIPE, signal.SIG_DFL)
            print("\n".join(f"{name:32} {suite:10} {tier}" for name, suite, tier in tests))
            return 0
        counts = run(screen, options, tests)
    except KeyboardInterrupt:
        print("interrupted before the first test")
    except (building.BuildError, OSError, SystemExit) as error:
        print(error)
    print(f"{screen.seconds:.0f} s\n" + "{} passed, {} failed, {} skipped".format(*counts))
    return int(counts[1] > 0 or counts[0] == 0)


if __name__ == "__main__":
    sys.exit(main())
