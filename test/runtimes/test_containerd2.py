#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=containerd2 time=300 needs=root tier=long
"""The test `containerd` with containerd 2, which also sends STATUS if --cni-status offers 1.1.0."""

import parts  # noqa: F401
import books
import check
import cri
import engine
import scenes
from check import must, step
from space import NotYet, wait_until


def check_status(node):
    options = node.agent.options
    node.agent.stop()
    node.agent.start(*options, "--cni-status")
    wait_until(lambda: "1.1.0" in engine.read(node, engine.CONFLIST) or NotYet("no 1.1.0"), 30,
               "the new configuration", [node.agent.process])
    node.agent.kill()
    wait_until(lambda: not node.runtime.network_ready(), 30, "NetworkReady=false", poll_s=0.1)
    must(scenes.AWAY in (said := node.runtime.network_ready()), f"kubelet would show: {said}")
    node.agent.start()
    node.runtime.wait_ready()
    books.must_agree(node, [node.runtime.run(cri.Wish("newest"))])


def test():
    with cri.Cluster(2, major=2, flags=scenes.FLAGS) as cluster:
        scenes.play(cluster, "2.")
        check_status(cluster.nodes[1])
        step("with --cni-status the node is not ready while its agent is away")


if __name__ == "__main__":
    check.main(test)
