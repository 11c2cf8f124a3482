# SPDX-License-Identifier: Apache-2.0
"""What the benches share. Progress goes to standard error, the result to standard output."""

import argparse
import os
import statistics
import sys
import time

from weftbuild import building
from wefttest import SOURCE

BEGUN = time.monotonic()


def say(text):
    print(f"[{time.monotonic() - BEGUN:6.1f} s] {text}", file=sys.stderr, flush=True)


def count(text):
    number = int(text)
    if not 1 <= number <= 1000:
        raise argparse.ArgumentTypeError("1 to 1000")
    return number


def spread(values):
    """Least, median and most, with three digits."""
    return {name: float(f"{pick(values):.3g}")
            for name, pick in (("min", min), ("median", statistics.median), ("max", max))}


def governor():
    """Any but "performance" lets the clock of a CPU follow the load, and spreads short runs."""
    try:
        with open("/sys/devices/system/cpu/cpu0/cpufreq/scaling_governor") as f:
            return f.read().strip()
    except OSError:
        return "not visible"


def add_build_option(parser):
    parser.add_argument("--build-dir", default=os.path.join(SOURCE, "build"), metavar="DIR",
                        help="where the release build is or is to be made (build); the "
                        "environment's WEFT_BUILD names one to use as it is")


def build(options):
    """The directory of the release build, made if need be."""
    if os.environ.get("WEFT_BUILD"):
        return os.environ["WEFT_BUILD"]
    return building.build(building.Screen(sys.stderr), os.path.abspath(options.build_dir),
                          targets=("all", "test_programs"))


def main(prog, run, options):
    """Exit code: whether everything went well. run(options) prints the result."""
    if os.geteuid() != 0:
        sys.exit(f"{prog} makes network namespaces, and only root may do that")
    try:
        run(options)
    except (AssertionError, building.BuildError) as error:
        say(f"FAILED: {error}")
        return 1
    except KeyboardInterrupt:
        say("stopped; everything removed")
        return 130
    return 0
