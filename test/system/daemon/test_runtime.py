# SPDX-License-Identifier: Apache-2.0
"""The files that the agent installs for a container runtime.

Status warns as long as the runtime cannot use Weft."""

import json
from pathlib import Path

import pytest

from wefttest import Cluster, wait_until
from wefttest.layout import TOOLS

pytestmark = pytest.mark.cores(0.25)

DIR = "/var/lib/cni"
OURS, OTHER = (f"{DIR}/{name}.conflist" for name in ("10-weft", "00-other"))


@pytest.fixture(scope="module")
def node():
    with Cluster(1, start=False) as cluster:
        node, = cluster.nodes
        cluster.start_agents(("--cni-conf-dir", DIR, "--cni-bin-dir", DIR, "--cni-shim",
                              f"{TOOLS}/weft", "--cni-status=on"))
        wait_configured(node)
        yield node


def wait_configured(node):
    path = Path(node.root(OURS))
    wait_until(path.is_file, 30, "the CNI configuration")
    conflist = json.loads(path.read_text())
    plugin, = conflist["plugins"]
    assert plugin["type"] == "weft" and plugin["capabilities"]["portMappings"]
    assert "cniVersions" in conflist


def assert_well_after_restart(node):
    """The agent looks at the directory at each start, and each minute."""
    node.agent.restart()
    wait_configured(node)
    assert node.agent.status()["warnings"] == []


def test_warning_while_another_network_sorts_first(node):
    Path(node.root(OTHER)).write_text('{"plugins": [{"type": "calico"}]}')
    node.agent.restart()
    assert OTHER in str(node.agent.wait_code("cni-not-first")["warnings"])
    node.run("rm", OTHER)
    assert_well_after_restart(node)


def test_warning_while_the_configuration_cannot_be_written(node):
    node.run("sh", "-ec", f"rm {OURS}; mkdir {OURS}")
    node.agent.restart()
    node.agent.wait_code("cni-config")
    node.run("rmdir", OURS)
    assert_well_after_restart(node)


def test_node_is_not_ready_without_the_cni_program(node, screen):
    options = node.agent.options
    node.agent.restart(*options, "--cni-shim", "/nowhere/weft", ready=False)
    screen(node.agent.wait_status(lambda status: "/nowhere/weft" in status["detail"],
                                  "the missing program")["detail"])
    node.agent.restart(*options)
