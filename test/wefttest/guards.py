# SPDX-License-Identifier: Apache-2.0
"""The named rules in the core's source, and the refusals in core/ledger that lack a name."""

import pathlib
import re

CORE = pathlib.Path(__file__).resolve().parents[2] / "agent/core"
NAME = re.compile(r"\b(?:GUARD|RULE|STEP|MUTANT)\(\s*(\w+)")
# An `if` and the first statement under it; the formatter ends only the condition's last line so.
BRANCH = re.compile(r"\bif \(([^;]*?)\)(?: \{)?\n(?=([^;]*);)")
REFUSAL = re.compile(r"OUTCOME_(DENIED|OLD|FENCED)|return distrust_log")
# In a function of such a name each `return false` is a refusal.
JUDGE = re.compile(r"(may_\w+|apply_\w+|begin_value|end_value)\(")
WORDING = re.compile(r"void (deny|say)_")  # its caller has decided
# The mutant of a missing row could only crash; a call of a judge has its guards inside.
NAMELESS = re.compile(r"!\w+$|!?may_\w+\([^()]*\)$")
# These look like refusals, but decide none.
NO_REFUSALS = {
    "reply->outcome != OUTCOME_OK": "the guards above it have decided",
    "range.len == old.len": "the command changes nothing",
    "prefix48_eq(command->prefix6, ledger_prefix6(ledger))": "the command changes nothing",
    "set->raise && !may_raise_encryption(ledger, set)": "that function has the guards",
    "block >= ledger->n_blocks": "its mutant could only read outside the table",
}


def named_in(text):
    """A MUTANT may share its name with the STEP that it replaces."""
    mutants = set(re.findall(r"\bMUTANT\((\w+)", text))
    steps = [name for name in re.findall(r"\bSTEP\(\s*(\w+)", text) if name not in mutants]
    return re.findall(r"\b(?:GUARD|RULE)\(\s*(\w+)", text) + steps + sorted(mutants)


def names():
    return [name for path in sorted(CORE.rglob("*.c"))
            for name in named_in(path.read_text())]


def alternatives(condition):
    """Each of them refuses by itself, so each is a guard."""
    part = ""
    for piece in condition.split("||"):
        part += piece
        if part.count("(") == part.count(")"):
            yield " ".join(part.split())
            part = ""


def unnamed(text):
    for head, body in re.findall(r"^(\w[^;{}]*)\n\{\n(.*?)^\}", text, re.M | re.S):
        for condition, statement in BRANCH.findall(body):
            if statement.lstrip().startswith(("if ", "for ")) or WORDING.search(head):
                continue
            if REFUSAL.search(statement) or JUDGE.search(head) and "return false" in statement:
                yield from (part for part in alternatives(condition)
                            if not NAME.search(part) and not NAMELESS.match(part))


def complaints():
    known = names()
    return ([f"two rules are called {name}" for name in set(known) if known.count(name) > 1] +
            [f"{path.name}: a refusal without a RULE: {condition}"
             for path in sorted(CORE.glob("ledger/*.c"))
             for condition in unnamed(path.read_text()) if condition not in NO_REFUSALS])


