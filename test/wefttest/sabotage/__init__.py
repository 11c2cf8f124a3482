# SPDX-License-Identifier: Apache-2.0
"""Whether `weftctl status` notices a host that breaks one of Weft's promises, whatever the cause.

    scene.py      two nodes on which each promise is in use
    witness.py    keeps trying the promises as a user would, and knows nothing of Weft
    grammar.py    draws one random change to a host
    trial.py      makes the change, and compares the status with the witness

test/tools/saboteur runs many trials side by side."""
