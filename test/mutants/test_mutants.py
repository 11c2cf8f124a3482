# SPDX-License-Identifier: Apache-2.0
"""Each refusal of the ledger and its stores has a named rule (core/api/mutants.h), and some test
fails without that rule.

A test first runs with all rules and prints those that it reaches. Then it runs without each of
these that no earlier test has missed."""

import collections
import os
import re
import resource
import subprocess

import pytest

from wefttest import build_directory, guards, lint
from wefttest.lint import assert_clean

pytestmark = pytest.mark.time_limit(900)

# These only stop a mutant that loops. The longest story needs about 30 s on a slow machine.
CPU_LIMIT_S, MEMORY_LIMIT = 90, 2 << 30
CHEAP_S = 0.15  # a test that needs more CPU waits for the rules that the cheap ones leave
# A failed check, invariant or assertion. A mere crash or another trace proves nothing.
OBJECTION = re.compile(r"\w+ broken(?= at \d)|(?<=\d: )in \w+(?=: )|\w+: Assertion")
# The simulator itself must miss these rules: in this story, or in a random world.
SIMULATED = {
    **dict.fromkeys(("answer_first", "reuse", "no_rest")),
    "checkpoint_of_boot": "run-outlives-its-kernel",
    "rest_pressed": "the-last-address-rests",
    "answer_before_store": "first-pod",
    "cooling_expires": "the-leader-leaves",
    "boot_asks_first": "an-old-disk",
    "lone_leader_waits": "a-lost-leader",
    "oldest_pod_wins": "a-copied-member",
    "holds_are_regained": "forgotten-by-mistake",
    "lost_block_isolated": "forgotten-for-too-long",
    "doubts_have_a_budget": "lines-poor",
    "filter_before_wire": "the-first-connection",
    "wait_for_labels": "the-first-connection",
    "list_is_whole": "restarts-under-policies",
    "kept_at_start": "a-restart-without-slices",
    "wait_for_slices": "a-restart-without-slices",
    "known_with_kinds": "a-restart-without-slices",
    "first_policy_waits": "the-first-policy",
    "first_policy_refuses": "the-first-policy",
    "slice_own_block": "a-word-for-a-foreign-pod",
    **dict.fromkeys((
        "client_route_in_scope", "client_host_in_scope", "special_is_inside", "range_is_inside",
        "routes_are_inside", "only_front_lets_out", "clients_hear_no_groups", "target_has_labels",
        "target_sends_here", "target_in_scope", "target_can_answer", "admits_own_targets",
        "only_front_forwards", "gateway_uses_itself", "internal_stays_inside", "user_in_scope",
        "client_in_scope",
    ), "access-containers"),
    **dict.fromkeys((
        "dns_in_kube_system", "dns_by_label", "target_is_ready",
    ), "access-kubernetes"),
    **dict.fromkeys((
        "removed_node_has_no_address", "node_is_private", "node_spares_services",
        "node_spares_range", "node_is_far", "node_has_no_twin", "node_spares_routes",
        "node_spares_cloud", "node_spares_lan",
    ), "access-nodes"),
    "homes_seek_public_node": "lines-cloud-moves",
    "gone_home_is_suspected": "lines-home-deleted",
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


def hunt(names, tests):
    """Returns complaints."""
    def try_without(test, rules):
        for name in sorted(alive.intersection(rules)):
            reached[name] += 1
            if said := objection(test, name):
                print(f"{name:26} {test[-1]}: {said}")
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
    program = f"{build_directory()}/test/unit/unit-core"
    files = sorted({name.rpartition("/")[0] for name in lint.run(program, "--list").split()})
    files.sort(key=lambda name: "ledger" not in name)
    files.remove("core/ledger/history")  # takes longer than all others together
    return [[program, f"{name}/"] for name in files]


def sim():
    return f"{build_directory()}/test/sim/sim"


def stories():
    """Those below ten nodes, the smallest first."""
    listed = re.findall(r"^(\S+) \((\d) nodes\)", lint.run(sim(), "--list-stories"), re.M)
    return [[sim(), "--story", name] for name, _ in sorted(listed, key=lambda row: int(row[1]))]


def test_each_refusal_has_a_name():
    assert guards.complaints() == []


@pytest.mark.search("variants")
def test_unit_tests_and_stories_kill_their_mutants():
    assert_clean(hunt(set(guards.names()) - set(SIMULATED), units() + stories()),
                 "Write a unit test or a story that fails with WEFT_MUTANT=NAME.")


@pytest.mark.slow
@pytest.mark.parametrize("name, story", SIMULATED.items())
def test_the_simulator_kills(name, story):
    worlds = [[sim(), "--seed", str(seed)] for seed in range(1, 21)]
    assert hunt([name], [[sim(), "--story", story]] if story else worlds) == []


@pytest.mark.parametrize("whole, mutated, is_killed", [
    ("echo reached a", "echo V3 broken at 1; exit 1", True),
    ("echo reached a", "exit 0", False),
    ("echo reached a", "kill -9 $$", False),
    ("echo reached b", "echo V3 broken at 1; exit 1", False),
    ("echo reached a; exit 1", "echo V3 broken at 1; exit 1", False),
])
def test_only_an_objection_kills(whole, mutated, is_killed):
    script = f'if [ "$WEFT_MUTANT" = a ]; then {mutated}; else {whole}; fi'
    assert (hunt(["a"], [["sh", "-c", script]]) == []) == is_killed


@pytest.mark.parametrize("body, expected", [
    ("if (a > b)\nledger_say(reply, OUTCOME_OLD);", ["a > b"]),
    ("if (RULE(x, a || b) ||\nf(c)) {\nreturn false;", ["f(c)"]),
    ("if (!row)\nreturn false;", []),
])
def test_a_refusal_without_a_name_is_found(body, expected):
    assert list(guards.unnamed("bool may_act(void)\n{\n" + body + "\n}")) == expected
