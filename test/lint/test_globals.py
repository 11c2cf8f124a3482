# SPDX-License-Identifier: Apache-2.0
"""No mutable variable outlives a function: neither at file scope nor static inside a function.
Asked of the release build's objects, where such a variable is in .data or .bss."""

import os
import pathlib
import re

import pytest

from wefttest import build_directory, lint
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
    for line in lint.run("objdump", "-t", path).splitlines():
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


def test_no_global_can_change():
    objects = [(room, path) for room in ROOMS
               for path in pathlib.Path(build_directory(), "agent", room).rglob("*.o")]
    assert objects
    assert_clean([f"agent/{room}/{source}: {variable} is a mutable global" for room, path in objects
                  for source, variable in variables(str(path))
                  if (room, source, variable) not in ALLOWED],
                 "Make it const, or a field of the struct that owns it, so a test can have two.")


@pytest.mark.parametrize("text, is_mutable", FIXTURES.values(), ids=FIXTURES)
def test_a_mutable_global_is_found(tmp_path, text, is_mutable):
    path = lint.compile_c(tmp_path / "a.o", text, "-O2", "-fPIC", "-c")
    assert any(variables(path)) == is_mutable
