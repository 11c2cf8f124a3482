# SPDX-License-Identifier: Apache-2.0
"""Looks for new defects with fresh seeds and with fuzzers. It shrinks a failing world into
test/sim/cases and a failing input into test/fuzz/corpus, where test/run replays them: commit that
file with the fix. For a failing test with real agents it prints the command that repeats it.
The exit code is 1 if it found something."""

import argparse
import collections
import concurrent.futures
import functools
import itertools
import os
import pathlib
import secrets
import subprocess
import sys
import threading
import time

import discover
from main import CPUS, RELEASE, building

TESTS = discover.TESTS
sys.path += [str(TESTS / "sim"), str(TESTS / "fuzz")]

import fuzzer  # noqa: E402
import worlds  # noqa: E402

KINDS = ("sim", "fuzz", "rig", "soak")
FUZZ = ("-Db_sanitize=address,undefined", "-Db_lundef=false", "-Dfuzz=true", "-Doptimization=1")
FUZZ_S = 20
# The tests that call check.seed().
SEEDED = ("rig/member/test_frames.py", "rig/dataplane/test_kernel.py", "rig/pod/test_kill.py",
          "rig/member/test_many.py", "rig/ruleset/test_policy_table.py", "rig/pod/test_sweep.py",
          "rig/leader/test_random.py", "rig/vandal", "runtimes/test_churn.py")


def failure(*argv, env=None):
    """The last lines of a program that fails, else None."""
    done = subprocess.run(argv, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          errors="replace", env={**os.environ, **(env or {})}, check=False)
    return None if done.returncode in (0, 77) else "\n".join(done.stdout.splitlines()[-20:])


def try_world(sim, cases, seed):
    if not (said := failure(sim, *worlds.arguments(seed))):
        return None
    case = subprocess.run([TESTS / "sim/shrink", sim, *worlds.arguments(seed)], check=True,
                          stdout=subprocess.PIPE).stdout
    (cases / f"seed-{seed}").write_bytes(case)
    return f"{said}\nkept as {cases}/seed-{seed}; repeat it with: test/run --only sim/cases"


def try_command(*argv):
    command = [*argv[:-1], "--seed", str(argv[-1])]
    return (said := failure(*command)) and f"{said}\nrepeat it with: {' '.join(command)}"


def try_fuzzer(build, module, seed):
    found = fuzzer.fuzz(f"{build}/test/fuzz/fuzz_{module}", TESTS / "fuzz/corpus" / module, seed,
                        FUZZ_S)
    return found and (f"{found[0]}\nkept as {found[1]}; repeat it with: "
                      f"test/run --only fuzz/{module}")


def try_rig(build, script, seed):
    said = failure(TESTS / "runner/guard.py", build, script, env={"WEFT_SEED": str(seed)})
    return said and (f"{said}\nrepeat it with: WEFT_SEED={seed} test/run --only "
                     f"{discover.header(script)['name']}")


def prepare(kind, screen, build):
    """Builds what this kind needs. Returns functions that take a seed and describe a defect."""
    if kind == "fuzz":
        building.make(screen, f"{build}-fuzz", FUZZ, ["fuzz"], {"CC": "clang"}, discover.listing())
        return [functools.partial(try_fuzzer, f"{build}-fuzz", path.stem.removeprefix("fuzz_"))
                for path in sorted(TESTS.glob("fuzz/fuzz_*.c"))]
    building.make(screen, build, RELEASE, ["all", "test_programs"], inputs=discover.listing())
    if kind == "rig":
        return [functools.partial(try_rig, build, TESTS / script) for script in SEEDED]
    if kind == "soak":
        return [functools.partial(try_rig, build, pathlib.Path(row[1]))
                for row in discover.rows(TESTS) if row[0] == "script" and row[4] == "soak"]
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
    parser.add_argument("--minutes", type=float, default=10, help="after the build (10)")
    parser.add_argument("--only", choices=KINDS, action="append",
                        help="rig and soak need root. soak runs only if it is named: each of its "
                             "tests takes 10 to 30 minutes")
    parser.add_argument("--jobs", type=int, default=CPUS, metavar="N")
    options, screen = parser.parse_args(), building.Screen(sys.stdout)
    kinds = options.only or ["sim", "fuzz", *["rig"] * (os.geteuid() == 0)]
    if {"rig", "soak"} & set(kinds) and os.geteuid() != 0:
        parser.error("rig and soak make network namespaces, which only root may do")
    try:
        tries = {kind: prepare(kind, screen, str(TESTS.parent / "build")) for kind in kinds}
        screen.step(f"hunting for {options.minutes:g} minutes")
        found, runs = hunt(tries, itertools.count(secrets.randbits(40)), options.minutes * 60,
                           options.jobs)
    except (building.BuildError, OSError) as error:
        print(error)
        return 2
    except KeyboardInterrupt:
        return 130
    print(", ".join(f"{runs[kind]} runs of {kind}" for kind in kinds) + f": {found} found")
    return int(found > 0)


if __name__ == "__main__":
    sys.exit(main())
