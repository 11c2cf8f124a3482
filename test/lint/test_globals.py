# SPDX-License-Identifier: Apache-2.0
"""No mutable variable outlives a function: neither at file scope nor static inside a function.
Asked of the release build's objects, where such a variable is in .data or .bss."""

import os
import re
import tempfile

import pytest

from wefttest import SOURCE, lint
from wefttest.lint import assert_clean

pytestmark = pytest.mark.ci

ROOMS = ("base", "core", "wire", "io", "log", "doctor", "cli")
ALLOWED = {
    # A process changes its uid once, and from then on every read of a file may need the helper.
    ("io", "os_helper.c", "helper"),
}
# Constant tables that hold pointers are relocated once, at start, and read-only from then on.
WRITABLE = re.compile(r"^\.(data|bss|tdata|tbss|sdata|sbss)(?!\.rel\.ro)|^\*COM\*")
# objdump -t: value, seven flags, section, size, name. Not by the flag for objects: variables of
# a thread lack it. Symbols that stand for a section begin with a dot.
SYMBOL = re.compile(r"^[0-9a-f]+ .{7} (\S+)\s+[0-9a-f]+\s+(?:\.hidden )?([^.\s]\S*)$")


def variables(path):
    """(object file, variable) for each mutable one in an object or archive."""
    where = os.path.basename(path)
    for line in lint.must("objdump", "-t", path).splitlines():
        member = re.match(r"^(\S+):\s+file format", line)
        if member:
            where = os.path.basename(member.group(1)).removesuffix(".o")
        symbol = SYMBOL.match(line)
        if symbol and WRITABLE.match(symbol.group(1)):
            yield where, symbol.group(2)


FIXTURES = {
    "initialised": ("int counter = 1;", True),
    "zero": ("static int counter; int f(void) { return ++counter; }", True),
    "inside a function": ("int f(void) { static int n = 3; return n++; }", True),
    "of a thread": ("__thread int counter = 1;", True),
    "pointer table that may change": ("const char *names[] = { \"a\" };", True),
    "constant": ("const int limit = 3;", False),
    "constant pointer table": ("const char *const names[] = { \"a\", \"b\" };", False),
}


def self_test():
    broken = []
    for what, (text, mutable) in FIXTURES.items():
        with tempfile.TemporaryDirectory() as directory:
            path = os.path.join(directory, "fixture")
            with open(path + ".c", "w", encoding="ascii") as f:
                f.write(text + "\n")
            lint.must("gcc", "-O2", "-fPIC", "-c", path + ".c", "-o", path + ".o")
            if bool(list(variables(path + ".o"))) != mutable:
                broken.append(f"a variable that is {what} is "
                              + ("not seen" if mutable else "called mutable"))
    return broken


def run():
    build = os.environ.get("WEFT_BUILD", os.path.join(SOURCE, "build"))
    complaints, asked = [], 0
    for room in ROOMS:
        where = os.path.join(build, "agent", room)
        for directory, _, names in os.walk(where):
            for name in sorted(names):
                if name.endswith(".o"):
                    asked += 1
                    complaints += [f"agent/{room}/{source}: {variable} is a mutable global"
                                   for source, variable in
                                   variables(os.path.join(directory, name))
                                   if (room, source, variable) not in ALLOWED]
    if asked == 0:
        complaints.append(f"{build} holds no object that could be asked: test/run --only globals")
    return complaints


def test_globals():
    assert_clean(run(),
                 "Make it const, or a field of the struct that owns it, so that a test "
                 "can have two of them.")


def test_the_check_sees_faults():
    assert self_test() == []
