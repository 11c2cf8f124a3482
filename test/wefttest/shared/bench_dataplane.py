# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/bench/test_dataplane.py."""

import json
import subprocess

from wefttest import SOURCE


def run_bench(*options):
    """Its first line, and the others by load and place."""
    text = subprocess.check_output([f"{SOURCE}/test/bench/dataplane", *options], text=True)
    print(text)
    machine, *rows = map(json.loads, text.splitlines())
    return machine, {(row["load"], row["place"]): row for row in rows}
