# SPDX-License-Identifier: Apache-2.0
"""test/tools/plant-faults tells caught faults from survivors, in a project of one file."""

import contextlib
import io
import runpy
import types

import pytest

from wefttest import SOURCE, lint

pytestmark = pytest.mark.ci

tool = types.SimpleNamespace(**runpy.run_path(f"{SOURCE}/test/tools/plant-faults"))

PROGRAM = """#include <assert.h>
int untested; /* if (2) */
int main(int argc, char **argv)
{
	assert(argc == 2);
	untested = sizeof("3") + 4;
	if (argv[argc])
		return argc;
	switch (argc) { case 5: case 10: return argc; }
}
"""
NINJA = "rule cc\n command = gcc $in -o $out\nbuild program: cc ../program.c\n"


def trial_of(tree, text):
    (tree / "program.c").write_text(text)
    (tree / "build").mkdir()
    (tree / "build/build.ninja").write_text(NINJA)
    lint.run("ninja", cwd=tree / "build")
    return tool.Trial(tree, [tool.Test("program", ("all",))])


def test_each_fault_gets_its_verdict(tmp_path):
    """5 -> 10 does not compile, and the comment, the string and the assert have no faults."""
    with contextlib.redirect_stdout(io.StringIO()) as output:
        tool.plant(trial_of(tmp_path, PROGRAM), tool.faults_in("program.c", PROGRAM), 60)
    assert output.getvalue().splitlines() == [
        "program.c:7:5  (argv[argc]) -> (!(argv[argc]))  caught by program all",
        'program.c:6:2  untested = sizeof("3") + 4 -> (void)0  survived',
        "program.c:8:3  return argc -> (void)0  survived",
        "program.c:6:27  4 -> 8  survived",
        "program.c:9:31  10 -> 20  survived",
        "1 of 5 faults were caught: 20%"]
    assert (tmp_path / "program.c").read_text() == PROGRAM


def test_a_loop_is_caught(tmp_path):
    lint.compile_c(tmp_path / "program", "int main(void) { for (;;); }")
    failed, _ = tool.run(tmp_path, tool.Test("program", ()), seconds=1)
    assert failed == "program (it loops or hangs)"


def test_tests_that_fail_anyway_catch_nothing(tmp_path):
    with pytest.raises(AssertionError, match="without any fault"):
        trial_of(tmp_path, "int main(void) { return 1; }")
