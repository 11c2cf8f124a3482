#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Lists the tests for test/meson.build, so that no test is registered by hand. A test is
a C file below test/unit, test/fuzz/fuzz_MODULE.c, or a script in test/*/ or test/rig/*/ with
this header in its first ten lines:

    # weft-test: name=service time=60 needs=root

  time=SECONDS    It fails if it takes longer; a busy machine gets more time (patience.py).
                  Tests with a higher limit start earlier.
  needs=root      It makes namespaces, and is skipped where that is not allowed.
  tier=ci         It is not part of the gate, which is a plain test/run. `test/run --ci` runs it.
  ci=again        It is part of the gate, and `test/run --ci` repeats it, because it can use the
                  build with sanitizers or a guest kernel.
  tier=long       Only `test/run --long` runs it.
  tier=soak       It repeats a random test for ten minutes or more: `test/hunt --only soak` runs it.
  suite=NAME      The default is the name of its folder in test/.
  parallel=no     It runs last, with the machine for itself.
  args=A,B        Its arguments. They make a benchmark small: as a test, it only has to work.
  agents=release  In the long tier, the suite `rig` runs sanitized agents. This test does not.

A script beside a conftest.py is run by pytest.
docs/CONTRIBUTING.md says what a script finds in its environment.
"""

import pathlib
import re
import sys

TESTS = pathlib.Path(__file__).resolve().parents[1]
HEADER = re.compile(r"^# weft-test:(.*)$", re.M)
FIELDS = {"name": r"[\w./-]+", "time": r"[1-9]\d*", "needs": "root", "tier": "ci|long|soak",
          "ci": "again", "suite": r"[a-z]+", "parallel": "no", "agents": "release", "args": r"\S+"}


def header(path):
    """The fields of a script's header, or None for a file without one."""
    with open(path, encoding="utf-8", errors="replace") as f:
        found = HEADER.search("".join(f.readline(500) for _ in range(10)))
    if not found:
        return None
    suite = "rig" if path.parent.parent.name == "rig" else path.parent.name
    fields = {"name": path.stem, "time": "60", "tier": "gate", "suite": suite, "parallel": "yes"}
    for word in found[1].split():
        key, _, value = word.partition("=")
        if key not in FIELDS or not re.fullmatch(FIELDS[key], value):
            sys.exit(f"{path}: '{word}' is not valid in a weft-test header: see {__file__}")
        fields[key] = value
    return fields


def must_be_test(path):
    """In these places a file without a header would be a test that never runs."""
    return path.name.startswith("test_") or (path.parent.name == "checks" and not path.suffix)


def rows(top):
    names = set()
    for path in sorted(top.glob("unit/**/*.c")):
        if path.parent.name != "lib":
            yield "unit", str(path.relative_to(top / "unit").with_suffix(""))
    for path in sorted(filter(pathlib.Path.is_file, [*top.glob("*/*"), *top.glob("rig/*/*")])):
        if path.suffix == ".c":
            if path.name.startswith("fuzz_"):
                yield path.parent.name, path.stem
        elif path.suffix not in ("", ".py", ".sh") or path.name.endswith("~"):
            continue
        elif path.parent.name != "runner" and (test := header(path)):
            if test["name"] in names:
                sys.exit(f"{path}: another test has the name {test['name']}")
            names.add(test["name"])
            yield ("script", str(path), *map(test.get, ("name", "suite", "tier", "time",
                                                        "parallel")))
        elif must_be_test(path):
            sys.exit(f"{path} has no weft-test header: see {__file__}")


def listing(top=TESTS):
    return "\n".join("\t".join(row) for row in rows(top))


if __name__ == "__main__":
    print(listing())
