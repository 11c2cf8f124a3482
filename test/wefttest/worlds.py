# SPDX-License-Identifier: Apache-2.0
"""Random worlds of the simulator. test_worlds.py runs the first seeds, and test/hunt any others."""

import random

# nodes: (simulated minutes, worlds among 200)
SHAPES = {3: (12, 65), 5: (6, 90), 9: (3, 35), 20: (2, 9), 200: (1, 1)}
SIZES = [nodes for nodes, (_, share) in SHAPES.items() for _ in range(share)]
random.Random(0).shuffle(SIZES)


def arguments(seed):
    """The simulator's command line for a seed."""
    nodes = SIZES[seed % len(SIZES)]
    return ["--seed", str(seed), "--nodes", str(nodes), "--minutes", str(SHAPES[nodes][0])]
