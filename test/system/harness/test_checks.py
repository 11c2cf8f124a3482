# SPDX-License-Identifier: Apache-2.0
"""A failing CHECK fails its C test, whatever the compiler's flags, and says where."""

import pytest

from wefttest import lint

pytestmark = pytest.mark.ci


@pytest.fixture(scope="module")
def run_c_test(tmp_path_factory):
    top = tmp_path_factory.mktemp("checks")
    flags = ("-O2", "-DNDEBUG", "-D_GNU_SOURCE", "-w", "-Itest/unit", f'-DWEFT_SOURCE="{top}"')
    for name in ("lib/check", "lib/screen", "main"):
        lint.run("gcc", *flags, "-c", f"test/unit/{name}.c",
                 "-o", top / f"{name.removeprefix('lib/')}.o")

    def run(body):
        text = f'#include "lib/check.h"\nTEST(one)\n{{\n{body}\n}}'
        return lint.command(lint.compile_c(top / "a", text, *flags, *top.glob("*.o")))
    return run


@pytest.mark.parametrize("body", [
    "CHECK(1 == 2);", "CHECK_INT(-1, 1);", "CHECK_UINT(1, 2);", 'CHECK_STR("a", "b");',
    'CHECK_STR(NULL, "b");', 'CHECK_MEM("ab", "ac", 2);', "REQUIRE(1 == 2);"])
def test_a_failing_check_fails(run_c_test, body):
    code, output = run_c_test(body)
    assert code == 1 and "a.c:4: in one: " in output


def test_a_test_without_a_check_fails(run_c_test):
    assert run_c_test("")[0] == 1


def test_checks_that_hold_pass(run_c_test):
    body = 'CHECK(1); CHECK_INT(1, 1); CHECK_STR("a", "a"); CHECK_MEM("a", "a", 1);'
    assert run_c_test(body)[0] == 0


def test_a_screen_passes_once_it_is_blessed(run_c_test, monkeypatch):
    monkeypatch.delenv("WEFT_SOURCE", raising=False)
    for text, bless, code in (("old", "0", 1), ("old", "1", 0), ("old", "0", 0), ("new", "0", 1)):
        monkeypatch.setenv("WEFT_BLESS", bless)
        assert run_c_test(f'CHECK_SCREEN("{text}");')[0] == code
    assert run_c_test("CHECK(1);")[0] == 1  # it no longer shows what is pinned
    monkeypatch.setenv("WEFT_BLESS", "1")
    assert run_c_test("CHECK(1);")[0] == 0
