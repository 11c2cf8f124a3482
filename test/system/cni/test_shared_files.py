# SPDX-License-Identifier: Apache-2.0
"""Other programs write to the runtime's CNI directories too. Their files are imitated here;
kube/test_neighbours.py has real ones."""

import json
import pathlib

import pytest

from wefttest import Cluster, wait_until
from wefttest.layout import TOOLS

pytestmark = pytest.mark.cores(0.25)

CONF_DIR = "/run/net.d"
BEFORE, AFTER = {"type": "early"}, [{"type": "tuning", "mtu": 1300}, {"type": "istio-cni"}]


@pytest.fixture
def node():
    with Cluster(1, start=False) as cluster:
        yield cluster.nodes[0]


def run_agent(node, *options):
    """Returns the status after the agent has looked at its files."""
    node.start_agent([], init=True, extra=[f"--cni-conf-dir={CONF_DIR}", *options])
    node.agent.wait_ready()
    wait_until(conflist(node).exists, 30, "the configuration")
    status = node.agent.status()
    node.agent.stop()
    return status


def conflist(node, name="10-weft.conflist"):
    return pathlib.Path(node.root(CONF_DIR), name)


def test_chained_plugins_stay(node):
    run_agent(node)
    config = json.loads(conflist(node).read_text())
    chained = json.dumps(config | {"plugins": [BEFORE, *config["plugins"], *AFTER]}, sort_keys=True)
    conflist(node).write_text(chained)
    run_agent(node)
    assert conflist(node).read_text() == chained

    run_agent(node, "--pod-annotations=on")  # Weft's own entry changes, as in an upgrade.
    before, ours, *after = json.loads(conflist(node).read_text())["plugins"]
    assert (before, after) == (BEFORE, AFTER)
    assert ours["type"] == "weft" and ours != config["plugins"][0]


@pytest.mark.parametrize("damage", ["", "{", "[]", '{"plugins": 3}', '{"plugins": [4, {}]}'])
def test_damaged_list_is_repaired(node, damage):
    run_agent(node)
    good = conflist(node).read_text()
    conflist(node).write_text(damage)
    run_agent(node)
    assert conflist(node).read_text() == good


@pytest.mark.parametrize("name, calls, code", [
    ("00-multus.conf", "multus-shim", "well"), ("02-istio-cni.conflist", "weft", "well"),
    ("10-calico.conflist", "calico", "cni-not-first")])
def test_only_another_network_in_front_is_a_warning(node, name, calls, code):
    node.run("mkdir", CONF_DIR)
    conflist(node, name).write_text(json.dumps({"plugins": [{"type": calls}]}))
    assert run_agent(node)["code"] == code


def test_directory_that_forbids_programs_is_named(node):
    node.run("mount", "--mkdir", "-t", "tmpfs", "-o", "noexec", "none", "/run/bin")
    node.start_agent([], init=True, extra=["--cni-bin-dir=/run/bin", f"--cni-shim={TOOLS}/weft"])
    node.agent.wait_status(lambda status: "noexec" in status["detail"], "the mount is named")


def test_multus_that_calls_another_network_is_a_warning(node):
    node.run("mkdir", CONF_DIR)
    conflist(node, "00-multus.conf").write_text('{"delegates": [{"type": "flannel"}]}')
    assert run_agent(node)["code"] == "cni-not-first"


def test_chained_plugin_without_its_program_is_a_warning(node):
    node.run("mkdir", CONF_DIR)
    conflist(node).write_text('{"plugins": [{"type": "weft"}, {"type": "gone"}]}')
    status = run_agent(node, "--cni-bin-dir=/run/bin", f"--cni-shim={TOOLS}/weft")
    assert status["code"] == "cni-plugin"
