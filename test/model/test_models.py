# SPDX-License-Identifier: Apache-2.0
"""The rules of the ledger, by exhaustive search: each model keeps its property, and with
any one rule taken out it breaks it. A rule in small letters is the mark of that name in
agent/core."""

import os
import re
import tempfile

import pytest

from wefttest import guards, lint

pytestmark = pytest.mark.slow

HERE = os.path.dirname(os.path.abspath(__file__))

SOUND, BROKEN = "sound", "broken"
MODELS = sorted(name[:-4] for name in os.listdir(HERE) if name.endswith(".pml"))
SIZES = {"K", "P", "NB", "V"}  # what a model may define without taking a rule out

RUNS = [
    ("store", "V=5", SOUND),
    ("store", "V=4 RESTORE", SOUND),
    ("store", "REACH", BROKEN),
    ("store", "BLIND", BROKEN),
    ("store", "answer_before_store", BROKEN),
    ("store", "changed_is_not_stored", BROKEN),
    ("store", "silence_is_not_stored", BROKEN),
    ("store", "V=3 RESTORE shared_newest_base", BROKEN),
    ("store", "V=3 RESTORE shared_caught_up", BROKEN),
    ("store", "V=4 RESTORE shared_awaits_claim", BROKEN),
    ("store", "V=3 RESTORE member_obeys_store", BROKEN),
    ("store", "V=3 SLEEPER restore_a_descendant", BROKEN),
    ("store", "V=4 RESTORE LATE", BROKEN),
    ("terms", "V=4", SOUND),
    ("terms", "REACH", BROKEN),
    ("terms", "PARTED", BROKEN),
    ("terms", "force_asks_first", BROKEN),
    ("terms", "term_open", BROKEN),
    ("terms", "follow_later_term", BROKEN),
    ("terms", "V=5 successor_in_time", BROKEN),
    ("terms", "catch_up_ignores_rival", BROKEN),
    ("terms", "catch_up_knows_no_more", BROKEN),
    ("terms", "lone_leader_waits", BROKEN),
    ("terms", "resume_caught_up", BROKEN),
    ("terms", "catch_up_at_start", BROKEN),
    ("managers", "V=7", SOUND),
    ("managers", "REACH", BROKEN),
    ("managers", "UNAWARE", BROKEN),
    ("managers", "term_by_manager", BROKEN),
    ("managers", "promotion_by_manager", BROKEN),
    ("managers", "promotion_is_news", BROKEN),
    ("managers", "promotions_count", BROKEN),
    ("managers", "leader_is_manager", BROKEN),
    ("holds", "V=7", SOUND),
    ("holds", "REACH", BROKEN),
    ("holds", "CUTOFF", BROKEN),
    ("holds", "hold_own", BROKEN),
    ("holds", "lost_block_isolated", BROKEN),
    ("holds", "expire_in_time", BROKEN),
    ("holds", "expire_same_cooling", BROKEN),
    ("ledger", "V=4", SOUND),
    ("ledger", "REACH", BROKEN),
    ("ledger", "saved_before_sent", BROKEN),
    ("ledger", "seq_order", BROKEN),
    ("ledger", "session_blocks", BROKEN),
    ("ledger", "confirm_last_seq", BROKEN),
    ("ledger", "seq_forgotten", BROKEN),
    ("ledger", "ledger_not_older", BROKEN),
    ("ledger", "reuse", BROKEN),
    ("copy", "", SOUND),
    ("copy", "REACH", BROKEN),
    ("copy", "boot_asks_first", BROKEN),
    ("copy", "oldest_pod_wins", BROKEN),
]
LARGER_RUNS = [
    ("terms", "V=6", SOUND),
    ("holds", "V=10", SOUND),
    ("store", "V=5 SLEEPER", SOUND),
    ("store", "V=6", SOUND),
    ("store", "V=5 RESTORE", SOUND),
]


def read_model(model):
    with open(os.path.join(HERE, model + ".pml"), encoding="ascii") as f:
        return f.read()


def rules_of(model):
    return set(guards.NAME.findall(read_model(model)))


def search(model, defined, expected):
    """(what was found, how many states that took)"""
    optimise = "-O0" if expected == BROKEN else "-O1"  # a short search is not worth compiling
    table = "-w20" if expected == BROKEN else "-w24"  # nor 128 MB of hash table
    with tempfile.TemporaryDirectory() as where:
        flags = ["-D" + name for name in defined.split() if name.isupper()]
        flags += [f"-Dwithout_{rule}={int(rule in defined.split())}" for rule in rules_of(model)]
        lint.run("spin", *flags, "-a", os.path.join(HERE, model + ".pml"), cwd=where)
        lint.run("gcc", optimise, "-w", "-DSAFETY", "-DMEMLIM=4000", "-o", "pan", "pan.c",
                 cwd=where)
        # A state in which nobody can go on (-E) is no mistake: all commands may be spent.
        said = lint.run("./pan", "-E", "-m100000", table, cwd=where)
    states = int(re.search(r"^ *(\d+) states, stored", said, re.M)[1])
    if "assertion violated" in said:
        return BROKEN, states
    complete = "errors: 0" in said and not re.search(r"not completed|depth too small", said)
    return SOUND if complete else "the search was cut off:\n" + said, states


def untried():
    """Rules that a model can be without and no run takes out."""
    tried = {(model, name) for model, defined, _ in RUNS + LARGER_RUNS for name in defined.split()}
    for model in MODELS:
        knobs = set(re.findall(r"(?:#ifn?def |defined\()(\w+)", read_model(model))) - SIZES
        knobs |= rules_of(model)
        yield from ((model, knob) for knob in sorted(knobs) if (model, knob) not in tried)


@pytest.mark.time_limit(900)
@pytest.mark.parametrize("model, defined, expected", [
    *RUNS, *(pytest.param(*run, marks=pytest.mark.search("variants")) for run in LARGER_RUNS)])
def test_search(model, defined, expected):
    found, states = search(model, defined, expected)
    assert found == expected, f"after {states} states"


def test_each_rule_is_taken_out_once():
    assert list(untried()) == []


@pytest.mark.parametrize("model", MODELS)
def test_the_core_has_each_rule(model):
    assert rules_of(model) <= set(guards.names())
