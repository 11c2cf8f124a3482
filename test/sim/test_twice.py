# SPDX-License-Identifier: Apache-2.0
"""Each seed runs twice: no violation, and the same trace. A trace that depends on addresses or on
uninitialised memory differs. With --ci the second run uses the sanitized build, which also finds a
dependence on the compiler."""

import json
import subprocess

import pytest

from wefttest import build_directory
from wefttest.context import release_build

pytestmark = [pytest.mark.sanitized, pytest.mark.time_limit(900)]

# (seed, nodes, simulated minutes): three nodes, thirty, and a long life are all there.
RUNS = [(1, 3, 10), (11, 5, 5), pytest.param(7, 30, 5, marks=pytest.mark.slow),
        pytest.param(4, 3, 240, marks=pytest.mark.search("variants"))]
SOUND = {"seed": 1, "nodes": 3, "events": 9, "violations": 0, "simulated_s": 600, "trace": "abc"}


def result_of(*argv):
    """The simulator's last line of JSON."""
    done = subprocess.run(argv, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          errors="replace", check=False)
    assert done.returncode == 0, done.stdout
    result = json.loads([line for line in done.stdout.splitlines() if line.startswith("{")][-1])
    assert result["violations"] == 0
    assert result["events"] > 0, "a run without events proves nothing"
    return {field: result[field] for field in SOUND}


def assert_same(first, second, *arguments):
    result = result_of(first, *arguments)
    assert result == result_of(second, *arguments)
    return result


@pytest.mark.parametrize("seed, nodes, minutes", RUNS)
def test_same_trace(seed, nodes, minutes):
    result = assert_same(f"{release_build()}/test/sim/sim", f"{build_directory()}/test/sim/sim",
                         "--seed", str(seed), "--nodes", str(nodes), "--minutes", str(minutes))
    assert result["simulated_s"] >= 60 * minutes, "this world ends early: choose another seed"


@pytest.mark.parametrize("line, code", [
    pytest.param({**SOUND, "trace": "abd"}, 0, id="another trace"),
    pytest.param({**SOUND, "violations": 1}, 0, id="a violation"),
    pytest.param(SOUND, 1, id="an exit code that contradicts the line"),
    pytest.param({**SOUND, "events": 0}, 0, id="no events"),
    pytest.param({key: SOUND[key] for key in SOUND if key != "trace"}, 0, id="no trace"),
])
def test_a_faulty_simulator_is_noticed(tmp_path, line, code):
    def fake_simulator(name, line, code):
        (tmp_path / name).write_text(f"#!/bin/sh\necho '{json.dumps(line)}'\nexit {code}\n")
        (tmp_path / name).chmod(0o755)
        return tmp_path / name

    sound = fake_simulator("sound", SOUND, 0)
    assert_same(sound, sound)
    with pytest.raises((AssertionError, KeyError)):
        assert_same(sound, fake_simulator("faulty", line, code))
