# SPDX-License-Identifier: Apache-2.0
"""A new kind of access entry does not compile until each decision about it is made.
docs/internals/access.md lists them."""

import json
import re
import shlex

import pytest

from wefttest import build_directory, lint

pytestmark = pytest.mark.ci

HEADER = "core/api/access.h"
DESCRIPTORS = "agent/core/ledger/entries_kinds.c"
DECIDING = (DESCRIPTORS, "agent/wire/peer/ledger.c", "agent/core/status/report_access.c",
            "agent/cli/ledger.c")


def errors_of(name, directory, text):
    """Compiles `text` with the flags of the file `name`, but so that no mere warning stops it.
    Headers in `directory` take the place of the project's."""
    entries = json.loads(lint.read(f"{build_directory()}/compile_commands.json"))
    words = shlex.split(next(one["command"] for one in entries if one["file"].endswith(name)))
    flags = [word for word in words if word.startswith(("-I", "-D", "-W", "-std"))]
    code, said = lint.command("gcc", f"-I{directory}", *flags, "-Wno-error", "-fsyntax-only", "-xc",
                              "-", text_in=text, cwd=build_directory())
    return said if code != 0 else ""


@pytest.mark.parametrize("name", DECIDING)
def test_a_new_kind_stops_the_build(tmp_path, name):
    (tmp_path / HEADER).parent.mkdir(parents=True)
    (tmp_path / HEADER).write_text(lint.read(f"agent/{HEADER}").replace(
        "enum access_kind {", "enum access_kind { ACCESS_NEW,"))
    assert re.search(r"error: .*ACCESS_NEW", errors_of(name, tmp_path, lint.read(name)))


def test_a_descriptor_needs_every_field(tmp_path):
    text = lint.read(DESCRIPTORS)
    struct = re.search(r"(?s)struct entry_kind \{(.*?)\n\};",
                       lint.read("agent/core/ledger/ledger.h"))[1]
    fields = [f".{name} = 0" for name in re.findall(r"(?m)^\t\w[\w ]* \(?\*?(\w+)[;)]", struct)]

    def errors_with(given):
        return errors_of(DESCRIPTORS, tmp_path,
                         f"{text}const struct entry_kind new = EVERY_FIELD({', '.join(given)});")

    assert errors_with(fields) == ""
    assert "EVERY_FIELD" in errors_with(fields[1:])
