# SPDX-License-Identifier: Apache-2.0
"""Each scripted world must take the decisions that screens/sim/NAME.trace lists, or find what
it expects. `sim --list-stories` names them."""

import re
import subprocess

import pytest

from wefttest import build_directory

CROWD = """\
nodes {nodes}
blocks 2048
same-peers 1
latency-ms 3
0 pods n50 70
20000 partition n101 n140 15000
21000 power-off n7 5000
22000 kill n1
23000 freeze n30 12000
35000 heal
"""


def test_the_invariants_can_fail(sim):
    sim("--self-test")


@pytest.mark.parametrize("story", ["access-containers", "access-kubernetes", "access-nodes"])
def test_who_may_reach_whom(sim, story):
    sim("--story", story)


@pytest.mark.time_limit(900)
@pytest.mark.parametrize("size", [
    pytest.param("small", marks=pytest.mark.ci),
    pytest.param("small", marks=[pytest.mark.search("variants"), pytest.mark.sanitized],
                 id="small-sanitized"),
    pytest.param("all", marks=pytest.mark.slow, id="below-200-nodes"),
    pytest.param("large", marks=pytest.mark.search("variants")),
])
def test_stories(sim, size):
    sim("--story", size)


@pytest.mark.slow
@pytest.mark.time_limit(300)
def test_the_search_for_a_relay_does_not_depend_on_luck():
    """With eight nodes, two rounds of requests reach every candidate. The times are simulated."""
    for seed in range(1, 61):
        said = subprocess.check_output([f"{build_directory()}/test/sim/sim", "--story",
                                        "random-cuts", "--seed", str(seed)], text=True)
        assert max(map(int, re.findall(r"relayed in (\d+) ms", said))) < 2000, f"seed {seed}"


@pytest.mark.time_limit(1500)
@pytest.mark.parametrize("nodes", [pytest.param(200, marks=pytest.mark.slow),
                                   pytest.param(1000, marks=pytest.mark.search("variants"))])
def test_a_crowd_of_nodes(sim, nodes):
    """They start at once with the same three --peer, lose their leader and a rack, and heal."""
    sim("--replay", "/dev/stdin", plan=CROWD.format(nodes=nodes))


@pytest.mark.slow
@pytest.mark.time_limit(600)
def test_ten_thousand_members():
    """Five of them are real, and agree again after kills and cuts, the leader's too."""
    subprocess.run([f"{build_directory()}/test/bench/shaken", "10000"], check=True)
