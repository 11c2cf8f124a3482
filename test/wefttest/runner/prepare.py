# SPDX-License-Identifier: Apache-2.0
"""Downloads and builds what the chosen tests need."""

import os
import pathlib
import subprocess
import sys

import pytest

from weftbuild import building
from wefttest import guards
from wefttest.context import SOURCE, release_build
from wefttest.runner import selection, suites

# The options of each build, by what its directory adds to the name of the release build.
OPTIONS = {
    "": building.RELEASE,
    "-sanitized": ("-Db_sanitize=address,undefined", "-Db_lundef=false", "-Doptimization=1",
                   "-Dwerror=true", "-Dmutants=true", "-Dc_args=-g1"),  # reports need only lines
    "-coverage": ("-Db_coverage=true", "-Doptimization=0", "-Ddebug=false", "-Dmutants=true"),
}


def needs_of(item):
    suite = suites.of(item.path)
    if selection.has_mark(item, "slow", "search"):
        return (sum(suites.CI_NEEDS.values(), []) + suites.SLOW_NEEDS.get(suite, []) +
                suites.SEARCHES.get(selection.mark_value(item, "search", None), []))
    if selection.tier(item.config) != "gate" or selection.has_mark(item, "ci"):
        return suites.CI_NEEDS.get(suite, [])
    return []


def download(items, options):
    """Returns whether all went well. A command that fails says why, and the tests that need it are
    skipped."""
    needs = {need for item in items for need in needs_of(item)}
    if options.coverage:
        needs.add(("coverage",))
    if options.guest:
        needs.add(suites.GUEST)
    purposes = sorted({purpose for need in needs for purpose in need[0].split()})
    commands = [["deploy/packaging/install-packages", *purposes]] * bool(purposes)
    commands += sorted(map(str.split, {command for need in needs for command in need[1:]}))
    return not any([subprocess.run(argv, cwd=SOURCE, check=False).returncode for argv in commands])


def discovered_sources():
    """meson finds these files by itself, but must be told when the list has changed."""
    tests = [*suites.TESTS.glob("unit/**/*.c"), *suites.TESTS.glob("fuzz/*.c")]
    with_mutants = [path for path in pathlib.Path(SOURCE).glob("agent/core/**/*.c")
                    if guards.NAME.search(path.read_text())]
    return " ".join(sorted(str(path.relative_to(SOURCE)) for path in tests + with_mutants))


def build(screen, suffix="", programs="test_programs"):
    building.make(screen, release_build() + suffix, OPTIONS[suffix], ("all", programs),
                  inputs=discovered_sources())


def reset_counters(directory):
    """weftd writes its counters under its own user, who could not create the files."""
    for notes in pathlib.Path(directory).rglob("*.gcno"):
        with open(notes.with_suffix(".gcda"), "wb") as counters:
            os.fchmod(counters.fileno(), 0o666)


def build_for(session):
    screen = building.Screen(sys.stdout)
    directories = {release_build(), *map(selection.build_for, session.items)}
    only_gate = all(selection.is_in_tier(item, "gate") for item in session.items)
    programs = "gate_programs" if only_gate else "test_programs"
    try:
        for directory in sorted(directories):
            build(screen, directory.removeprefix(release_build()), programs)
    except building.BuildError as error:
        pytest.exit(str(error), pytest.ExitCode.TESTS_FAILED)
    if session.config.option.coverage:
        reset_counters(release_build() + "-coverage")
    screen.step(f"running {len(session.items)} tests")
