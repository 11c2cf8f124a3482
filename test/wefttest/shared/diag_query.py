# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/diag/test_query.py."""

import json


def weftctl(node, *argv, code=0):
    done = node.run("weftctl", *argv, check=False, timeout_s=120)
    assert done.returncode == code, f"exit code of {argv}: {done.stdout}{done.stderr}"
    if "json" in argv:
        return json.loads(done.stdout)
    print(f"{node.name}$ weftctl {' '.join(argv)}\n{done.stdout}{done.stderr}", flush=True)
    assert (
        all(len(line) <= 80 or line.startswith(("  next ", "  check "))  # a pipe gets these whole
            for line in done.stdout.splitlines())), "a line is too long"
    return done.stdout + done.stderr


def texts(node, *options):
    return [(event["node"], event["text"])
            for event in weftctl(node, "events", *options, "-o", "json")["events"]]
