# SPDX-License-Identifier: Apache-2.0
"""Each fuzz target survives its corpus, and variants of those inputs. test/hunt looks for more."""

import pathlib
import subprocess

import pytest

from wefttest import build_directory

pytestmark = [pytest.mark.ci, pytest.mark.sanitized]

HERE = pathlib.Path(__file__).parent
TARGETS = sorted(path.stem.removeprefix("fuzz_") for path in HERE.glob("fuzz_*.c"))
SLOW_TARGETS = ("live", "netlink")


@pytest.mark.parametrize("target", TARGETS)
def test_corpus(target):
    variants = "20" if target in SLOW_TARGETS else "300"
    subprocess.run([f"{build_directory()}/test/fuzz/fuzz_{target}", HERE / "corpus" / target,
                    variants], check=True)
