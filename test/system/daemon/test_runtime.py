# SPDX-License-Identifier: Apache-2.0
"""Status warns as long as the container runtime cannot use Weft: another network sorts before ours,
or the configuration cannot be written. Without the CNI program the node is not ready."""

import pytest

from wefttest import Cluster, NotYet, step, wait_until
from wefttest.layout import TOOLS

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

CONF_DIR = "/var/lib/cni/net.d"
OURS, OTHER = f"{CONF_DIR}/10-weft.conflist", f"{CONF_DIR}/00-other.conflist"


class Runtime(Cluster):
    def start_agents(self, extra=()):
        self.nodes[0].run("mkdir", "-p", CONF_DIR)
        super().start_agents(("--cni-conf-dir", CONF_DIR, "--cni-bin-dir", CONF_DIR, "--cni-shim",
                              f"{TOOLS}/weft", *extra))


def has_ours(node):
    return node.run("test", "-f", OURS, check=False).returncode == 0


def started_again(node, words):
    """It looks at each start, and each minute. Is it ready, and says so?"""
    node.agent.stop()
    node.agent.start()
    node.agent.wait_ready()

    def said():
        warnings = node.agent.status()["warnings"]
        found = [w for w in warnings if words in w]
        return found or NotYet(f"{words}: only {warnings}")
    return wait_until(said, 10, "the warning", [node.agent.process])


def must_be_over(node, *words):
    node.agent.stop()
    node.agent.start()
    node.agent.wait_ready()
    wait_until(lambda: has_ours(node) or NotYet("no"), 10, OURS)
    for word in words:
        assert not [w for w in node.agent.status()["warnings"] if word in w], f"still: {word}"


def check_without_program(node):
    """An installation that is not whole: the file that is missing is named, and nothing else."""
    options = node.agent.options
    node.agent.stop()
    node.agent.start(*options, "--cni-shim", "/nowhere/weft")
    node.agent.wait_listening()

    def said():
        detail = node.agent.status()["detail"]
        return "(open '/nowhere/weft': No such file or directory)" in detail or NotYet(detail)
    wait_until(said, 10, "the missing program", [node.agent.process])
    node.agent.stop()
    node.agent.start(*options)


def test_runtime():
    with Runtime(1) as cluster:
        node, = cluster.nodes
        wait_until(lambda: has_ours(node) or NotYet("no"), 10, OURS)
        assert node.agent.status()["state"] == "ready", "state"
        node.run("cp", OURS, OTHER)
        started_again(node, f"{OTHER} sorts before Weft's 10-weft.conflist")
        step("another network is told")
        node.run("rm", OTHER, OURS)
        node.run("mkdir", OURS)
        started_again(node, "the CNI configuration cannot be written")
        step("a configuration that cannot be written is told")
        node.run("rmdir", OURS)
        must_be_over(node, "sorts before", "cannot be written")
        step("and is over when it is")
        check_without_program(node)
        step("a CNI program that is missing is named")
