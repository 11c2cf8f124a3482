# SPDX-License-Identifier: Apache-2.0
"""test/tools/build-kube, once its packages are there."""

import argparse
import glob
import os
import sys
import tempfile
import time

from weftbuild.archive import ImageError
from weftbuild.caches import appearing, locked
from wefttest import RigError
from wefttest.kube import (
    cache,
    conformance,
    foreign,
    images,
    judges,
    k3s_programs,
    neighbours,
    peers,
    programs,
    sig_network,
    tailscale,
)

LOWEST = 10  # niceness: whoever waits for this has something else to do meanwhile


def working():
    return tempfile.TemporaryDirectory(dir=cache.root(), prefix="work-")


def build_missing(builders, say):
    """`builders`: the function that fills a directory of the cache, by that directory."""
    with locked(os.path.join(cache.root(), "cache")):  # other builds need not wait for this
        for place, fill in builders.items():
            if not os.path.isdir(place):
                with appearing(place) as out, working() as work:
                    fill(out, work, say)


def build(say, options):
    with locked(cache.root()):
        if not os.path.isdir(cache.programs()):
            with appearing(cache.programs()) as out, working() as work:
                programs.build(out, work, say)
        if not os.path.isdir(cache.images()):
            with appearing(cache.images()) as out:
                images.build(out, say)
        if options.peers and not os.path.isdir(cache.peers()):
            with appearing(cache.peers()) as out, working() as work:
                peers.build(out, work, say)
    suites = {cache.suites(): judges.build, cache.judge(): foreign.build,
              cache.conformance(): conformance.build, cache.e2e(): sig_network.build}
    beside = {cache.metallb(): neighbours.build_metallb, cache.istio(): neighbours.build_istio}
    if options.suites:
        build_missing(suites, say)
    if options.neighbours:
        build_missing(beside, say)
    if options.tailscale:
        build_missing({cache.tailscale(): tailscale.build}, say)
    if options.k3s:
        build_missing({cache.k3s(): k3s_programs.build}, say)
    ours = list(filter(os.path.isdir, (cache.programs(), cache.images(), cache.peers(), *suites,
                                       *beside, cache.tailscale(), cache.k3s())))
    say("complete: " + f"\n{' ' * 10}and ".join(ours))
    others = sorted(set(glob.glob(os.path.join(cache.root(), "*-v*"))) - set(ours))
    if others:
        say(f"of other versions or checkouts, may be removed: {' '.join(others)}")


def main(argv):
    parser = argparse.ArgumentParser(
        prog=cache.COMMAND, epilog="WEFT_KUBE_VERSION=v1.36.3 asks for another Kubernetes, "
        "WEFT_KUBE_BINARIES=DIR for the one in that directory, WEFT_KUBE_CACHE=DIR for another "
        "place.",
        description=f"Build Kubernetes {cache.KUBERNETES} and what its tests need.")
    parser.add_argument("--peers", action="store_true",
                        help="also the networks that test/bench/kube holds Weft against")
    parser.add_argument("--suites", action="store_true",
                        help="also Kubernetes' own tests of the network, and cyclonus")
    parser.add_argument("--neighbours", action="store_true",
                        help="also MetalLB and Istio's CNI plugin")
    parser.add_argument("--tailscale", action="store_true",
                        help="also Tailscale, as a rival and as a neighbour")
    parser.add_argument("--k3s", action="store_true", help="also k3s, for its journeys")
    options = parser.parse_args(argv)
    begun = time.monotonic()

    def say(text):
        print(f"[{time.monotonic() - begun:5.0f} s] {text}", flush=True)
    os.nice(LOWEST)
    try:
        build(say, options)
    except (programs.BuildError, ImageError, RigError) as error:
        print(f"{cache.COMMAND}: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
