# SPDX-License-Identifier: Apache-2.0
"""Every function that a room offers is used by a program: what tests alone call is dead weight.
Asked of the release build's objects, where each use of a function is a relocation."""

import json
import os
import re
import tempfile

import pytest

from wefttest import SOURCE, lint
from wefttest.lint import assert_clean

pytestmark = pytest.mark.ci

# What the programs are made of, tests apart. What protobuf-c generates is not ours to trim.
PARTS = ("agent", "cni-shim")
# What tests need to see of the inside, and why.
FOR_TESTS = {
    "route_is_sound": "the simulator's judge",
    "kernel_sent": "a pass that changes nothing sends nothing",
}
# objdump -r: offset, type, symbol with what is added to it.
RELOCATION = re.compile(r"^[0-9a-f]+\s+R_\S+\s+([\w.]+)", re.MULTILINE)


def uncalled(libraries, programs):
    """(object, function) for each that no object uses, its own included."""
    used = set(RELOCATION.findall(lint.must("objdump", "-r", *libraries, *programs)))
    return [(module, symbol) for module, kind, symbol in lint.global_symbols(libraries)
            if kind == "T" and symbol not in used]


def self_test():
    sources = {
        "library": "void near(void) { } void far(void) { near(); } void dead(void) { }"
                   "void listed(void) { } void (*const list[])(void) = { listed };",
        "program": "void far(void); int main(void) { far(); return 0; }",
    }
    with tempfile.TemporaryDirectory() as directory:
        for name, text in sources.items():
            path = os.path.join(directory, name)
            with open(path + ".c", "w", encoding="ascii") as f:
                f.write(text + "\n")
            lint.must("gcc", "-O2", "-fPIC", "-c", path + ".c", "-o", path + ".o")
        found = uncalled([os.path.join(directory, "library.o")],
                         [os.path.join(directory, "program.o")])
    return [] if found == [("library", "dead")] else [f"of one dead function it finds {found}"]


def run():
    build = os.environ.get("WEFT_BUILD", os.path.join(SOURCE, "build"))
    libraries, programs = [], []
    # The directory itself may still hold the objects of deleted sources.
    with open(os.path.join(build, "compile_commands.json"), encoding="utf-8") as f:
        for name in sorted(entry["output"] for entry in json.load(f)):
            if name.split("/")[0] in PARTS and os.path.exists(path := os.path.join(build, name)):
                (libraries if ".a.p/" in name else programs).append(path)
    if not libraries or not programs:
        return [f"{build} holds no object that could be asked: test/run --only callers"]
    found = uncalled(libraries, programs)
    complaints = [f"{module}: nobody calls {symbol}" for module, symbol in found
                  if symbol not in FOR_TESTS]
    complaints += [f"FOR_TESTS: {symbol} is gone, or called by a program"
                   for symbol in sorted(set(FOR_TESTS) - {symbol for _, symbol in found})]
    return complaints


def test_callers():
    assert_clean(run(),
                 "Delete it with its test; what the test needs, it can do itself.")


def test_the_check_sees_faults():
    assert self_test() == []
