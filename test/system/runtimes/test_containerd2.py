# SPDX-License-Identifier: Apache-2.0
"""The test `containerd` with containerd 2, which also sends STATUS if --cni-status offers 1.1.0."""

import pytest

from wefttest import NotYet, step, wait_until
from wefttest.runtimes import books, cri, engine, scenes

pytestmark = [pytest.mark.root, pytest.mark.slow]


def check_status(node):
    options = node.agent.options
    node.agent.stop()
    node.agent.start(*options, "--cni-status=on")
    wait_until(lambda: "1.1.0" in engine.read(node, engine.CONFLIST) or NotYet("no 1.1.0"), 30,
               "the new configuration", [node.agent.process])
    node.agent.kill()
    wait_until(lambda: not node.runtime.network_ready(), 30, "NetworkReady=false", poll_s=0.1)
    assert scenes.AWAY in (said := node.runtime.network_ready()), f"kubelet would show: {said}"
    node.agent.start()
    node.runtime.wait_ready()
    books.must_agree(node, [node.runtime.run(cri.Wish("newest"))])


def test_containerd2():
    with cri.Cluster(2, major=2, flags=scenes.FLAGS) as cluster:
        scenes.play(cluster, "2.")
        check_status(cluster.nodes[1])
        step("with --cni-status the node is not ready while its agent is away")
