# SPDX-License-Identifier: Apache-2.0
"""Random worlds with fixed seeds. test/hunt tries other seeds."""

import pytest

from wefttest import worlds

IN_GATE, IN_CI, IN_RELEASE = 2, 13, 60


def seeds(total):
    def marks(seed):
        if seed <= IN_GATE:
            return []
        return [pytest.mark.ci if seed <= IN_CI else pytest.mark.slow]
    return [pytest.param(seed, marks=marks(seed)) for seed in range(1, total + 1)]


# The world of seed 17 has 200 nodes, and would take longer than all the others together.
@pytest.mark.parametrize("seed", [seed for seed in seeds(IN_RELEASE) if seed.values != (17,)])
def test_world(sim, seed):
    sim(*worlds.arguments(seed))


@pytest.mark.parametrize("count", [IN_CI, IN_RELEASE])
def test_most_worlds_have_the_default_settings(sim, count):
    plans = [sim(*worlds.arguments(seed), "--plan") for seed in range(1, count + 1)]
    assert sum("defaults 1" in plan.splitlines() for plan in plans) >= count / 2


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(1, 5))
def test_crowd(sim, seed):
    """Enough nodes for the rules of protocol.md 2.12."""
    sim("--seed", seed, "--nodes", 40, "--minutes", 3)


@pytest.mark.parametrize("seed", [
    pytest.param(1, marks=pytest.mark.sanitized, id="sanitized"),
    *seeds(IN_RELEASE)[1:],
    # A pod that had lost its name with /run got the labels of an earlier pod at its address.
    pytest.param(836497013676, id="labels of an earlier pod"),
    # The first policy did not wait for the pods of an agent that had just been killed.
    pytest.param(72, id="first policy after a kill"),
])
def test_random_policies(sim, seed):
    """Policies, labels, partitions and restarts, judged by the rules of tenants.h."""
    sim("--story", "random-policies", "--seed", seed)
