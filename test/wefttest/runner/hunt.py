# SPDX-License-Identifier: Apache-2.0
"""Runs the searches, which look for new defects and gate nothing. The kinds sim, fuzz and system
try fresh seeds for some minutes. A failing world is shrunk into test/sim/cases and a failing input
into test/fuzz/corpus, where test/run replays them: commit that file with the fix. The other kinds
run their tests once, which takes up to three hours each. For a failing test with real agents it
prints the command that repeats it. The exit code is 1 if it found something."""

import argparse
import collections
import concurrent.futures
import functools
import itertools
import os
import secrets
import subprocess
import sys
import threading
import time

from weftbuild import building
from wefttest import fuzzer, worlds
from wefttest.context import release_build
from wefttest.runner import prepare
from wefttest.runner.suites import SEARCHES, TESTS

RANDOM = ("sim", "fuzz", "system")
KINDS = (*RANDOM, *SEARCHES)
FUZZ = ("-Db_sanitize=address,undefined", "-Db_lundef=false", "-Dfuzz=true", "-Doptimization=1")
FUZZ_S = 20


def failure(*argv, env=None):
    """The output of a program that fails, else None. A race may not recur, so nothing is cut."""
    done = subprocess.run(argv, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          errors="replace", env={**os.environ, **(env or {})}, check=False)
    return None if done.returncode in (0, 77) else f"{done.stdout}exit code {done.returncode}"


def try_world(sim, cases, seed):
    if not (said := failure(sim, *worlds.arguments(seed))):
        return None
    case = subprocess.run([TESTS / "sim/shrink", sim, *worlds.arguments(seed)], check=True,
                          stdout=subprocess.PIPE).stdout
    (cases / f"seed-{seed}").write_bytes(case)
    return f"{said}\nkept as {cases}/seed-{seed}; repeat it with: test/run test/sim/test_cases.py"


def try_command(*argv):
    command = [*argv[:-1], "--seed", str(argv[-1])]
    return (said := failure(*command)) and f"{said}\nrepeat it with: {' '.join(command)}"


def try_fuzzer(build, module, seed):
    found = fuzzer.fuzz(f"{build}/test/fuzz/fuzz_{module}", TESTS / "fuzz/corpus" / module, seed,
                        FUZZ_S)
    return found and (f"{found[0]}\nkept as {found[1]}; repeat it with: "
                      f"test/run --ci test/fuzz -k {module}")


def try_system_test(path, seed):
    said = failure(sys.executable, "-m", "pytest", "--release", path, env={"WEFT_SEED": str(seed)})
    return said and f"{said}\nrepeat it with: WEFT_SEED={seed} test/run --release {path}"


def system_tries():
    """One try for each file that makes random choices, unless it has only searches."""
    paths = [path for path in sorted(TESTS.glob("system/*/test_*.py"))
             if "random_seed()" in path.read_text()]
    listed = subprocess.check_output([sys.executable, "-m", "pytest", "--collect-only", "-qq",
                                      "--release", *paths], text=True)
    return [functools.partial(try_system_test, path) for path in paths
            if f"{path.relative_to(TESTS)}:" in listed]


def search(kind):
    """Returns whether it has found something."""
    env = {**os.environ, "WEFT_SEED": str(secrets.randbits(40))}
    return subprocess.run([TESTS / "run", f"--search={kind}"], env=env, check=False).returncode != 0


def tries_of(kind, screen, build):
    """Builds what this kind needs. Returns functions that take a seed and describe a defect."""
    if kind == "fuzz":
        building.make(screen, f"{build}-fuzz", FUZZ, ["fuzz"], {"CC": "clang"},
                      prepare.discovered_sources())
        return [functools.partial(try_fuzzer, f"{build}-fuzz", path.stem.removeprefix("fuzz_"))
                for path in sorted(TESTS.glob("fuzz/fuzz_*.c"))]
    prepare.build(screen)
    if kind == "system":
        prepare.build(screen, "-sanitized")
        return system_tries()
    sim = f"{build}/test/sim/sim"
    return [functools.partial(try_command, sim, "--story", "random-policies"),
            functools.partial(try_command, sim, "--story", "random-cuts"),
            functools.partial(try_command, sim, "--nodes", "40", "--minutes", "3"),
            *[functools.partial(try_world, sim, TESTS / "sim/cases")] * 10]


def hunt(tries, seeds, seconds, jobs):
    """Gives each kind the same time. A function that has found a defect is not called again.
    Returns the number of defects and the number of runs of each kind."""
    def choose():
        with lock:
            left = [kind for kind in tries if set(tries[kind]) - finders]
            if not left or time.monotonic() >= end:
                return None
            kind = min(left, key=lambda kind: spent[kind])
            candidates = [one for one in tries[kind] if one not in finders]
            runs[kind] += 1
            return kind, candidates[(seed := next(seeds)) % len(candidates)], seed

    def work(_):
        for kind, one, seed in iter(choose, None):
            begun = time.monotonic()
            if found := one(seed):
                finders.add(one)
                print(f"\n{found}", flush=True)
            spent[kind] += time.monotonic() - begun

    lock, finders, end = threading.Lock(), set(), time.monotonic() + seconds
    spent, runs = collections.Counter(), collections.Counter()
    with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
        try:
            list(pool.map(work, range(jobs)))
        except KeyboardInterrupt:
            os._exit(130)  # Ctrl-C has also reached the programs, and their end is no defect
    return len(finders), runs


def main():
    parser = argparse.ArgumentParser(prog="test/hunt", description=__doc__)
    parser.add_argument("kinds", nargs="*", metavar="KIND",
                        help=f"{', '.join(KINDS)}, or all (by default the first three)")
    parser.add_argument("--minutes", type=float, default=10, help="for the fresh seeds (10)")
    parser.add_argument("--jobs", type=int, default=len(os.sched_getaffinity(0)), metavar="N")
    options, screen = parser.parse_args(), building.Screen(sys.stdout)
    kinds = options.kinds or ["sim", "fuzz", *["system"] * (os.geteuid() == 0)]
    kinds = KINDS if "all" in kinds else kinds
    if unknown := set(kinds) - set(KINDS):
        parser.error(f"there is no search '{min(unknown)}'; choose from {', '.join(KINDS)}")
    if set(kinds) - {"sim", "fuzz", "builds"} and os.geteuid() != 0:
        parser.error("these searches make network namespaces, which only root may do")
    try:
        tries = {kind: tries_of(kind, screen, release_build()) for kind in kinds if kind in RANDOM}
        if tries:
            screen.step(f"hunting for {options.minutes:g} minutes")
        found, runs = hunt(tries, itertools.count(secrets.randbits(40)), options.minutes * 60,
                           options.jobs)
        for kind in filter(SEARCHES.__contains__, kinds):
            found, runs[kind] = found + search(kind), 1
    except (building.BuildError, OSError) as error:
        print(error)
        return 2
    except KeyboardInterrupt:
        return 130
    print(", ".join(f"{runs[kind]} runs of {kind}" for kind in kinds) + f": {found} found")
    return int(found > 0)


if __name__ == "__main__":
    sys.exit(main())
