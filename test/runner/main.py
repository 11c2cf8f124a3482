# SPDX-License-Identifier: Apache-2.0
"""Builds Weft and lets `meson test` run the tests. Without options it runs the gate: the unit
tests, the simulator, and real agents in namespaces, all from the build that deploy/try makes.
The last line is always "N passed, N failed, N skipped"."""

import argparse
import collections
import contextlib
import json
import os
import pathlib
import re
import shlex
import signal
import subprocess
import sys
import textwrap

import discover
import guard

ROOT = str(discover.TESTS.parent)
sys.path.append(os.path.join(ROOT, "deploy"))

import building  # noqa: E402

CPUS = len(os.sched_getaffinity(0))
# Most tests wait for the agent's timers, so many of them share a CPU. In the long tier, guard.py
# also starts none while the CPUs are busy.
JOBS = {"gate": min(6 * CPUS, 32), "ci": min(3 * CPUS, 32), "long": min(8 * CPUS, 32)}
EVERYTHING = ("all", "test_programs", "unit_tests")
RELEASE = (*building.RELEASE, "-Dtests=true")
SANITIZED = ("-Db_sanitize=address,undefined", "-Db_lundef=false", "-Doptimization=1",
             "-Dwerror=true", "-Dmutants=true", "-Dc_args=-g1")  # reports need only line numbers
# A need is some purposes of deploy/packages, followed by commands that fill a cache. Downloads come
# before the tests, so that no test's time depends on the network.
CI_NEEDS = {
    "checks": ("lint",),
    "cni": ("shells",),
    "journey": ("deb journey",),
    "kube": ("image", "deploy/image/build --download"),
    "rig": ("qemu", "test/vm/run --fetch"),
    "runtimes": ("image",),
    "vm": ("qemu", "test/vm/run --fetch"),
}
# A long test needs all of the above, and also those of its suite.
KUBERNETES = "test/kube/build --peers --suites"
LONG_NEEDS = {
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
PROGRESS_S = 20
LOG_LINES = 150
# meson's line for a test that has ended, such as " 7/90 weft:rig / relay   OK   41.20s".
FINISHED = re.compile(r" *(?P<count>\d+)/\d+ .* (?P<result>[A-Z]+) +[\d.]+s")

# `again`: it is in the tier ci for the sake of the sanitizers or of a guest kernel.
Test = collections.namedtuple("Test", "name suite tier again")


def parse_arguments():
    parser = argparse.ArgumentParser(prog="test/run", description=__doc__, allow_abbrev=False)
    parser.add_argument("--ci", action="store_true",
                        help="what .ci/run adds to the gate: sanitizers, fuzz corpus, lint, "
                        "documents, a guest kernel, and a journey on whole machines")
    parser.add_argument("--long", action="store_true",
                        help="the gate, --ci and the slow tests, with more rounds")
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
    options.tier = "long" if options.long or options.suite else "ci" if options.ci else "gate"
    return options


def all_tests():
    """Yields each test, with the name that test/meson.build gives it."""
    for kind, *row in discover.rows(discover.TESTS):
        if kind == "script":
            yield Test(*row[1:4], again="ci" in discover.header(pathlib.Path(row[0])))
        else:
            yield Test(f"{kind}/{row[0].removeprefix('fuzz_')}", kind,
                       "gate" if kind == "unit" else "ci", again=True)


def is_in_tier(test, tier):
    if tier == "long":
        return test.tier != "soak"
    return test.tier == tier or (tier == "ci" and test.again)


def select(tests, options):
    if unknown := set(options.suite) - (suites := {test.suite for test in tests}):
        raise building.BuildError(f"there is no suite {min(unknown)}; the suites are "
                                  f"{', '.join(sorted(suites))}")
    chosen = [test for test in tests if test.suite in options.suite and is_in_tier(test, "long")]
    for wanted in options.only:
        found = ([test for test in tests if test.name == wanted] or
                 [test for test in tests if test.name.startswith(wanted)])
        if not found:
            raise building.BuildError(f"no test's name begins with {wanted}: see test/run --list")
        chosen += found
    return sorted(set(chosen)) or [test for test in tests
                                   if options.list or is_in_tier(test, options.tier)]


def fetch(tests, tier):
    """If one of these commands fails, it says why, and the tests that need it are skipped."""
    needs = [("coverage",)] if tier == "long" else []
    for test in tests:
        if test.tier in ("long", "soak"):
            needs += [*CI_NEEDS.values(), LONG_NEEDS.get(test.suite, ("",))]
        elif tier != "gate":
            needs.append(CI_NEEDS.get(test.suite, ("",)))
    purposes = sorted({purpose for need in needs for purpose in need[0].split()})
    commands = [f"deploy/install-packages {' '.join(purposes)}"] * bool(purposes)
    commands += sorted({command for need in needs for command in need[1:]})
    for command in commands:
        subprocess.run(command.split(), cwd=ROOT, check=False)


def build_sanitized(screen, options):
    """Returns its directory."""
    long = options.tier == "long"
    sanitized = options.build_dir + ("-coverage" if long else "-sanitized")
    building.make(screen, sanitized, (*SANITIZED, f"-Db_coverage={str(long).lower()}"), EVERYTHING,
                  inputs=discover.listing())
    # Empty the counters. weftd writes them under its own uid, which could not create them.
    for notes in pathlib.Path(sanitized).rglob("*.gcno"):
        with open(notes.with_suffix(".gcda"), "wb") as counters:
            os.fchmod(counters.fileno(), 0o666)
    return sanitized


def show_progress(screen, lines, total):
    """Turns meson's line for each test into a line now and then."""
    shown_at, failed = screen.seconds, 0
    for finished in filter(None, map(FINISHED.match, lines)):
        failed += finished["result"] not in ("OK", "SKIP")
        if screen.seconds - shown_at >= PROGRESS_S:
            shown_at = screen.seconds
            screen.step(f"{finished['count']} of {total} tests done, {failed} failed")


def meson_test(screen, directory, names, jobs, env):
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
        ["meson", "test", "-C", directory, "--setup", "all", "--no-rebuild",
         "--num-processes", str(jobs), *names], env={**os.environ, **env}, start_new_session=True,
        stdout=subprocess.PIPE, text=True, errors="replace",
        preexec_fn=lambda: guard.prctl(guard.PR_SET_PDEATHSIG, signal.SIGTERM))
    try:
        show_progress(screen, meson.stdout, len(names))
        meson.wait()
    except KeyboardInterrupt:
        meson.terminate()
        meson.communicate()
        with contextlib.suppress(ChildProcessError):
            while os.wait():  # the guards remove what their tests have made
                pass
    with contextlib.suppress(FileNotFoundError), open(log, encoding="utf-8") as f:
        # Each version of meson puts other words before the name.
        return {line["name"].split()[-1].split(":")[-1]: line for line in map(json.loads, f)
                if line["result"] != "INTERRUPT"}
    return {}


def shortened(lines):
    if len(lines) <= LOG_LINES:
        return lines
    return ["(the earlier lines are in meson-logs/testlog-all.txt of the build)",
            *lines[-LOG_LINES:]]


def report(names, results, options):
    """Returns the numbers of the tests that passed, failed and were skipped."""
    passed = [name for name in results if results[name]["result"] == "OK"]
    skipped = [name for name in results if results[name]["result"] == "SKIP"]
    failed = sorted(set(results) - {*passed, *skipped})
    for name in failed:
        output = results[name]["stdout"] + results[name].get("stderr", "")
        print(f"\n---- {name} failed", *shortened(output.splitlines()), "", sep="\n")
    reasons = {}
    for name in sorted(skipped):
        reasons.setdefault(results[name]["stdout"].strip().split("\n")[-1], []).append(name)
    for reason, some in reasons.items():
        print(textwrap.fill(f"skipped {', '.join(some)}: {reason}", building.WIDTH,
                            subsequent_indent="  ", break_on_hyphens=False))
    again = ["sudo"] * ("SUDO_UID" in os.environ)
    again += [f"{name}={shlex.quote(os.environ[name])}" for name in ("WEFT_SEED", "CC")
              if name in os.environ]
    again += ["test/run", *[f"--{options.tier}"] * (options.tier != "gate"), "--only"]
    for name in failed:
        print(f"failed {name}; repeat it with: {' '.join(again)} {name}")
    if len(results) < len(names):
        print(f"{len(names) - len(results)} tests did not run to their end, and count as failed")
    n_skipped = 0 if options.no_skips else len(skipped)
    return len(passed), len(names) - len(passed) - n_skipped, n_skipped


def run(screen, options, tests):
    names = [test.name for test in tests]
    if options.tier == "gate" and any(test.tier != "gate" for test in tests):
        options.tier = "ci"  # --only names a test that needs more than the gate has
    fetch(tests, options.tier)
    screen.restart()
    directory = options.build_dir
    env = {"WEFT_BUILD": directory, "WEFT_TIER": options.tier,
           "WEFT_PACED": "yes" * (options.tier == "long" and len(names) > 1)}
    building.make(screen, directory, RELEASE, EVERYTHING, inputs=discover.listing())
    if options.tier == "long" or (options.tier == "ci" and any(test.again for test in tests)):
        directory = env["WEFT_BUILD_SANITIZED"] = build_sanitized(screen, options)
    screen.step(f"running {len(names)} tests")
    results = meson_test(screen, directory, names, options.jobs or JOBS[options.tier], env)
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
            print("\n".join(f"{test.name:32} {test.suite:10} {test.tier}" for test in tests))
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
