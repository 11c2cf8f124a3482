# SPDX-License-Identifier: Apache-2.0
"""Each refusal of the ledger and its stores has a named guard (core/api/mutants.h), and some test
fails without that guard. With arguments: only the rules of these names.

A test first runs with all rules and prints those that it reaches. Then it runs without each of
these that no earlier test has missed."""

import collections
import os
import pathlib
import re
import resource
import subprocess

import pytest

from wefttest import guards, lint
from wefttest.lint import assert_clean

pytestmark = [pytest.mark.slow, pytest.mark.time_limit(900)]

SOURCE = pathlib.Path(__file__).resolve().parents[2]
BUILD = pathlib.Path(os.environ.get("WEFT_BUILD", SOURCE / "build"))
SIM = BUILD / "test/sim/sim"

CPU_LIMIT_S, MEMORY_LIMIT = 30, 2 << 30
CHEAP_S = 0.15  # a test that needs more CPU waits for the rules that the cheap ones leave
# A failed check, invariant or assertion. A mere crash or another trace proves nothing.
OBJECTION = re.compile(r"\w+ broken(?= at \d)|(?<=\d: )in \w+(?=: )|\w+: Assertion")
# The simulator itself must miss these rules: in this story, or in a random world.
SIMULATED = {
    **dict.fromkeys(("answer_first", "reuse", "no_rest")),
    "token_of_boot": "run-outlives-its-kernel",
    "rest_pressed": "the-last-address-rests",
    "answer_before_store": "first-pod",
    "no_expire": "the-leader-leaves",
    "boot_asks_first": "an-old-disk",
    "lone_leader_waits": "a-lost-leader",
    "oldest_pod_wins": "a-copied-member",
    "no_holds": "forgotten-by-mistake",
    "no_isolation": "forgotten-for-too-long",
    "filter_before_wire": "the-first-connection",
    "no_wait_for_labels": "the-first-connection",
    "half_a_list_acts": "restarts-under-policies",
    "no_hold": "a-restart-without-slices",
    "no_wait_for_slices": "a-restart-without-slices",
    "known_with_kinds": "a-restart-without-slices",
    "first_policy_at_once": "the-first-policy",
    "first_policy_admits": "the-first-policy",
    "slice_own_block": "a-word-for-a-foreign-pod",
}


def limit_child():
    resource.setrlimit(resource.RLIMIT_CPU, (CPU_LIMIT_S, CPU_LIMIT_S))
    resource.setrlimit(resource.RLIMIT_AS, (MEMORY_LIMIT, MEMORY_LIMIT))
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))


def start(test, mutant):
    return subprocess.Popen(test, env={**os.environ, "WEFT_MUTANT": mutant}, text=True,
                            errors="replace", stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                            preexec_fn=limit_child)


def query(test):
    """The rules that it reaches; None if it fails or objects."""
    with start(test, "?") as process:
        output = process.stdout.read()
    if process.returncode or OBJECTION.search(output):
        return None
    return re.findall(r"^reached (\w+)$", output, re.M)


def objection(test, mutant):
    with start(test, mutant) as process:
        for line in process.stdout:
            if found := OBJECTION.search(line):
                process.kill()
                return found[0].strip()
    return None


def hunt(names, tests, say=print):
    """Returns complaints."""
    def try_without(test, rules):
        for name in sorted(alive.intersection(rules)):
            reached[name] += 1
            if said := objection(test, name):
                say(f"{name:26} {test[-1]}: {said}")
                alive.remove(name)

    alive, reached, costly, failed = set(names), collections.Counter(), [], []
    for test in tests:
        if not alive:
            break
        before = os.times().children_user
        rules = query(test)
        cost = os.times().children_user - before
        if rules is None:
            failed.append(f"{test[-1]} fails with all rules, too")
            continue
        if cost < CHEAP_S or "--seed" in test:
            try_without(test, rules)
        else:
            costly.append((cost, test, rules))
    for _, test, rules in sorted(costly):
        try_without(test, rules)
    return failed + [f"{name} survives; {reached[name]} tests reach it" for name in sorted(alive)]


def units():
    """One command for each file of the core's tests, those of the ledger first."""
    program = BUILD / "test/unit/unit-core"
    files = sorted({name.rpartition("/")[0] for name in lint.must(program, "--list").split()})
    files.sort(key=lambda name: "ledger" not in name)
    files.remove("core/ledger/history")  # takes longer than all others together
    return [[program, f"{name}/"] for name in files]


def stories():
    """Those below ten nodes, the smallest first."""
    listed = re.findall(r"^(\S+) \((\d) nodes\)", lint.must(SIM, "--list-stories"), re.M)
    return [[SIM, "--story", name] for name, _ in sorted(listed, key=lambda row: int(row[1]))]


def hunt_all():
    names = set([] or [*guards.names(), *SIMULATED])
    seeds = [[SIM, "--seed", str(seed)] for seed in range(1, 21)]
    complaints = guards.complaints() + hunt(names - set(SIMULATED), units() + stories())
    for story in dict.fromkeys(SIMULATED.values()):
        complaints += hunt([name for name in names & set(SIMULATED) if SIMULATED[name] == story],
                           [[SIM, "--story", story]] if story else seeds)
    print(f"{len(names)} mutants")
    return complaints


def self_test():
    objects = "echo V3 broken at 1; exit 1"
    broken = guards.self_test()
    for whole, mutated, is_caught in (("echo reached a", objects, True),
                                      ("echo reached a", "exit 0", False),
                                      ("echo reached a", "kill -9 $$", False),
                                      ("echo reached b", objects, False),
                                      ("echo reached a; exit 1", objects, False)):
        script = f'if [ "$WEFT_MUTANT" = a ]; then {mutated}; else {whole}; fi'
        if bool(hunt(["a"], [["sh", "-c", script]], say=str)) == is_caught:
            broken.append(f"misjudged: {script}")
    return broken


def test_mutants():
    assert_clean(hunt_all(),
                 "Name the guard, and write a unit test or a story "
                 "that fails with WEFT_MUTANT=NAME.")


def test_the_check_sees_faults():
    assert self_test() == []
