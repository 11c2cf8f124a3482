# SPDX-License-Identifier: Apache-2.0
"""Every function that a room offers is used by a program: what tests alone call is dead weight.
Asked of the release build's objects, where each use of a function is a relocation."""

import json
import os
import re

import pytest

from wefttest import build_directory, lint

pytestmark = pytest.mark.ci

# What the programs are made of, tests apart. What protobuf-c generates is not ours to trim.
PARTS = ("agent", "cni-shim")
# What tests need to see of the inside, and why.
FOR_TESTS = {
    "route_is_sound": "the simulator's judge",
    "dataplane_sent": "a pass that changes nothing sends nothing",
}
# objdump -r: offset, type, symbol with what is added to it.
RELOCATION = re.compile(r"^[0-9a-f]+\s+R_\S+\s+([\w.]+)", re.MULTILINE)


def uncalled(libraries, programs):
    """(object, function) for each that no object uses, its own included."""
    used = set(RELOCATION.findall(lint.run("objdump", "-r", *libraries, *programs)))
    return [(module, symbol) for module, kind, symbol in lint.global_symbols(libraries)
            if kind == "T" and symbol not in used]


def test_each_function_has_a_caller():
    build, libraries, programs = build_directory(), [], []
    # The directory itself may still hold the objects of deleted sources.
    for entry in json.loads(lint.read(f"{build}/compile_commands.json")):
        name = entry["output"]
        if name.split("/")[0] in PARTS and os.path.exists(path := os.path.join(build, name)):
            (libraries if ".a.p/" in name else programs).append(path)
    assert libraries and programs
    found = {symbol for _, symbol in uncalled(libraries, programs)}
    assert found == set(FOR_TESTS), "Delete a function that only tests call."


def test_a_dead_function_is_found(tmp_path):
    library = lint.compile_c(tmp_path / "library.o", """
        void near(void) { } void far(void) { near(); } void dead(void) { }
        void listed(void) { } void (*const list[])(void) = { listed };""", "-O2", "-fPIC", "-c")
    program = lint.compile_c(tmp_path / "program.o",
                             "void far(void); int main(void) { far(); return 0; }", "-c")
    assert uncalled([library], [program]) == [("library", "dead")]
