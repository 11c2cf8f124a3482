# SPDX-License-Identifier: Apache-2.0
"""test/hunt can fail: planted faults are found, shrunk and kept."""

import functools
import itertools
import os
from unittest import mock

import pytest

from wefttest import build_directory, fuzzer, lint
from wefttest.runner import hunt

pytestmark = pytest.mark.ci

REPLAY = ("-Iagent", "test/fuzz/replay.c", "agent/base/prng.c", "agent/base/xalloc.c")

# Found only by somebody who is led by coverage and sees memory errors.
PLANTED = """
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
	volatile char *room = malloc(4); /* volatile, or the compiler drops the write */

	if (len > 3 && data[0] == 'w' && data[1] == 'e' && data[2] == 'f')
		room[data[3] == 't' ? FAULT : 3] = 1;
	free((void *)room);
	return 0;
}
"""


def fuzz_complaints(directory):
    """The replay of the kept input fails with the fault, and passes without it."""
    def compiled(name, fault, *flags):
        (directory / "planted.c").write_text(PLANTED.replace("FAULT", fault))
        lint.run("clang", "-O1", "-D_GNU_SOURCE", "-fsanitize=address", *flags,
                 f"{directory}/planted.c", "-o", f"{directory}/{name}")
        return f"{directory}/{name}"

    corpus = directory / "corpus"
    if fuzzer.fuzz(compiled("sound", "0", "-fsanitize=fuzzer"), corpus, 1, 1):
        return ["the fuzzer finds a fault in a sound program"]
    found = fuzzer.fuzz(compiled("faulty", "4", "-fsanitize=fuzzer"), corpus, 1, 100)
    if not found or found[1].read_bytes() != b"weft":
        return [f"the fuzzer does not keep the shortest input for the planted fault: {found}"]
    codes = [lint.command(compiled("replay", fault, *REPLAY), corpus, "0")[0] for fault in "04"]
    return [] if codes == [0, 1] else [f"the replay without and with the fault ends with {codes}"]


def world_complaints(directory):
    """Without the rule `answer_first` some world fails, and the hunt ends with its case."""
    sim = f"{build_directory()}/test/sim/sim"
    with mock.patch.dict(os.environ, WEFT_MUTANT="answer_first"):
        found, _ = hunt.hunt({"sim": [functools.partial(hunt.try_world, sim, directory)]},
                             itertools.count(1), 600, 1)
    cases = [path.read_text() for path in directory.glob("seed-*")]
    if found == len(cases) == 1 and cases[0].startswith("# found: "):
        return []
    return [f"the hunt finds {found} failing worlds, and keeps {cases}"]


def test_fuzzing(tmp_path):
    assert fuzz_complaints(tmp_path) == []


def test_worlds(tmp_path):
    assert world_complaints(tmp_path) == []


def test_hunt_tries_no_file_of_soaks_for_some_minutes():
    names = [one.args[0].name for one in hunt.system_tries()]
    assert names and "test_quiet.py" not in names
