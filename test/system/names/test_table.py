# SPDX-License-Identifier: Apache-2.0
"""The file in which the agent lists the names for weft-dns, which does not run here."""

import os
import pathlib

import pytest

from wefttest import Cluster, NotYet, wait_until
from wefttest.agent import stopped

pytestmark = [pytest.mark.story, pytest.mark.cores(0.15)]

NAMES = "/run/weft/names"


@pytest.fixture(scope="module")
def cluster():
    with Cluster(2, wants=["weft-fast"]) as made:
        yield made


def listed(node):
    path = pathlib.Path(node.root(f"{NAMES}/table"))
    if not path.exists():
        return None
    return [line for line in path.read_text().splitlines() if " +pod " in line]


def wait_listed(node, *pods):
    wanted = sorted(f"{pod.name}.rig +pod {pod.address}" for pod in pods)
    wait_until(lambda: listed(node) == wanted or NotYet(listed(node)), 30, f"names: {wanted}")


def test_valid_names_are_listed_for_everybody(cluster):
    n1, n2 = cluster.nodes
    for name in ("a#b", "a..b", "a" * 64):
        n1.pod(name).attach()
    pods = [node.pod("db").attach() for node in cluster.nodes]
    for node in cluster.nodes:
        wait_listed(node, *pods)
    n2.run("setpriv", "--reuid=65534", "cat", f"{NAMES}/table")


def test_new_agent_keeps_names_that_it_has_not_heard_yet(cluster):
    n1, n2 = cluster.nodes
    before = listed(n2)
    with stopped(n1.agent):
        n2.agent.restart(kill=True, ready=False)
        assert "not running" in n2.agent.wait_fault("names")["why"]
        assert listed(n2) == before


def test_file_catches_up_after_a_full_disk(cluster):
    n1, n2 = cluster.nodes
    n2.run("dd", "if=/dev/zero", "of=/run/full", "bs=1M", check=False)
    n1.pods["db"].remove()
    n2.agent.wait_status(lambda status: "names/table" in str(status["faults"]), "its fault")
    n2.run("rm", "/run/full")
    wait_listed(n2, n2.pods["db"])


def test_directory_may_exist_at_boot(cluster):
    n2 = cluster.nodes[1]
    cluster.power_off(n2)
    cluster.power_on(n2)
    n2.run("mkdir", "-p", NAMES)
    n2.agent.restart()
    wait_listed(n2, n2.pod("web").attach())


def test_switching_off_removes_the_file(cluster):
    node = cluster.nodes[0]
    node.agent.restart(*node.agent.options_with("--names=off"))
    assert listed(node) is None


def test_reset_removes_the_file_and_follows_no_link(cluster):
    n1, n2 = cluster.nodes
    for node in cluster.nodes:
        node.agent.stop()
    n1.run("sh", "-ec", f"rmdir {NAMES}; ln -s /tmp {NAMES}; touch /tmp/table")
    for node in cluster.nodes:
        node.run("weftd", "--reset=force")
    assert os.path.exists(n1.root("/tmp/table"))
    assert n2.run("find", "/run", "-path", "*/weft*") == ""
