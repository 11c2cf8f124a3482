# SPDX-License-Identifier: Apache-2.0
"""Loads a library of programs/ into an agent, to give it a false clock or an intruder."""

import os
import subprocess

from wefttest.cluster import PROGRAM_SOURCES
from wefttest.layout import TOOLS


def preload(node, name, *cflags):
    """It takes effect at the agent's next start. A cluster compiles each library once."""
    library = f"{node.tools}/{name}.so"
    if not os.path.exists(library):
        subprocess.run(["cc", "-shared", "-fPIC", *cflags, "-o", library,
                        f"{PROGRAM_SOURCES}/{name}.c"], check=True)
    asan = os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
    node.agent.prefix = ("env", f"LD_PRELOAD={TOOLS}/{name}.so", f"ASAN_OPTIONS={asan}")
