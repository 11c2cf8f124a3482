# SPDX-License-Identifier: Apache-2.0
"""What a test knows about its run: the sources, the build, the seed, and how to skip."""

import os
import sys
import time
import unittest

SOURCE = os.path.realpath(os.path.join(os.path.dirname(__file__), "..", ".."))
SKIP = 77  # the exit code of a program that cannot run on this machine
BEGUN = time.monotonic()

# pytest reports this as a skip, and raising it does not need pytest.
Skip = unittest.SkipTest


def step(text):
    """Logs progress. pytest shows these lines when the test fails, or with -s."""
    print(f"[{time.monotonic() - BEGUN:6.1f} s] {text}", flush=True)


def random_seed():
    """The seed of a test's random choices. It is fixed, so that a commit always gets the same
    test. test/hunt tries others."""
    number = int(os.environ.get("WEFT_SEED") or 1)
    step(f"WEFT_SEED={number}")
    return number


def release_build():
    return os.path.abspath(os.environ.get("WEFT_BUILD") or os.path.join(SOURCE, "build"))


def build_directory():
    """The build that the current test must use. The runner chooses it for each file after all files
    are imported, so call this inside a test or a fixture."""
    return os.environ.get("WEFT_TEST_BUILD") or release_build()


def is_sanitized():
    return build_directory().endswith("-sanitized")


def has_coverage():
    return build_directory().endswith("-coverage")


def is_long():
    """Whether a random test should do more rounds, as in the release check and the searches."""
    return os.environ.get("WEFT_TIER") in ("release", "search")


def run_tool(main):
    """The end of a script in test/tools: it prints a reason instead of a traceback."""
    if os.geteuid() != 0:
        sys.exit("This tool makes network namespaces, which only root may do.")
    try:
        main()
    except Skip as reason:
        print(reason)
        sys.exit(SKIP)
    except AssertionError as error:
        sys.exit(f"FAILED: {error}")
