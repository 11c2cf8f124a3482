# SPDX-License-Identifier: Apache-2.0
"""What must not happen during a move from Weave Net, which is its stand-in here."""

import os
import re

import pytest

from wefttest import Cluster, NotYet, keys, wait_until
from wefttest.agent import log_messages
from wefttest.doctors import read, troubles, write
from wefttest.layout import SECRET
from wefttest.weave.migration import (
    BOTH,
    FLAGS,
    RANGE,
    SWITCH,
    ask,
    stages,
    wait_step,
    write_service,
)
from wefttest.weave.weave_standin import CONF_DIR, Weave, add_files

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.cores(0.25)]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(2, start=False) as made:
        yield made


@pytest.fixture(scope="module")
def weave(cluster):
    return Weave(cluster.nodes, npc=False, encrypted=True).install()


@pytest.fixture
def node(cluster):
    return cluster.nodes[0]


@pytest.fixture
def other(cluster):
    return cluster.nodes[1]


def wait_stage(asked, node, stage):
    def reached():
        plan = ask(asked)
        return plan if stages(plan)[node.name] == stage else NotYet(str(plan))
    return wait_until(reached, 30, f"{node.name} to be '{stage}'", poll_s=0.3)


def refusal(node, *argv):
    before = sorted(os.listdir(node.root(CONF_DIR)))
    text = node.weftctl_refusal("migrate", *argv)
    assert sorted(os.listdir(node.root(CONF_DIR))) == before
    return text


def refused_start(node, *flags):
    keys.provide(node.root("/var/lib/weft"), creates=True)
    done = node.run("weftd", "--secret-file", SECRET, "--cni-conf-dir", CONF_DIR, *flags,
                    check=False)
    assert done.returncode == 1
    assert not (node.state_directory / "node.log").exists()
    return log_messages(done.stderr, "err")[-1]


def test_range_of_weave_is_refused_before_its_bridge_exists(node, screen):
    add_files(node, bin_dir="/tmp/early")
    screen(refused_start(node))


def test_range_of_weave_is_refused_even_with_allow_overlap(node, weave, screen):
    screen(refused_start(node, "--allow-overlap=on"))


def test_agents_start_in_another_range(cluster):
    cluster.start_agents(FLAGS)


def test_stage_is_unknown_while_the_files_are_unreadable(node, other):
    wait_stage(node, other, "on Weave")
    other.run("sh", "-ec", f"mv {CONF_DIR} {CONF_DIR}.away; touch {CONF_DIR}")
    wait_stage(node, other, "unknown")
    other.run("sh", "-ec", f"rm {CONF_DIR}; mv {CONF_DIR}.away {CONF_DIR}")
    wait_stage(node, other, "on Weave")


def test_switch_waits_for_a_cluster_cidr_of_both_ranges(node):
    for cidr in ("10.32.0.0/12", RANGE):
        write_service(node, ["10.32.0.9"], cidr)
        plan = wait_step(node, "proxy")
        assert f"s,{cidr},{BOTH}," in plan["commands"][0], f"one prefix for both: {plan}"
        assert ([f["command"] for f in troubles(node) if f["check"] == "kube-proxy"] ==
                plan["commands"]), "doctor's command"
        assert "clusterCIDR" in refusal(node, "switch")
    write_service(node, ["10.32.0.9"])


def test_switch_waits_for_each_obstacle(node, screen):
    assert ask(node)["commands"] == ["weftctl migrate --yes"], "with encryption"
    screen(refusal(node, "switch"), "encryption")
    write(node, f"{CONF_DIR}/00-multus.conf", "{}")
    assert "00-multus.conf" in refusal(node, "switch", "--yes")
    os.unlink(node.root(f"{CONF_DIR}/00-multus.conf"))
    address = re.search(r"inet (\S+)", node.run("ip", "addr", "show", "dev", "weave"))[1]
    node.ip(f"addr del {address} dev weave")
    screen(refusal(node, "switch", "--yes"), "no address")
    node.ip(f"addr add {address} dev weave")
    node.run("mount", "-o", "bind,ro", CONF_DIR, CONF_DIR)
    assert "Read-only" in refusal(node, "switch", "--yes")
    node.run("umount", CONF_DIR)


def test_switch_puts_weft_under_the_name_of_weave(node):
    assert ask(node, "--yes")["commands"] == ["weftctl migrate switch --yes"], "once accepted"
    node.run("sh", "-ec", "weftctl migrate switch --yes & weftctl migrate switch --yes; wait $!")
    assert (sorted(os.listdir(node.root(CONF_DIR))) ==
            [SWITCH, "10-weave.conflist", "10-weft.conflist"]), "files after two at once"
    wanted = read(node, f"{CONF_DIR}/10-weft.conflist").replace('"weft"', '"weave"', 1)
    assert read(node, f"{CONF_DIR}/{SWITCH}") == wanted, "Weft's plugins under Weave's name"
    assert node.agent.status()["warnings"] == [], "warnings after the switch"
    write(node, f"{CONF_DIR}/{SWITCH}", "of an older version")
    node.agent.restart(kill=True)
    assert read(node, f"{CONF_DIR}/{SWITCH}") == wanted, "the file after an upgrade"


def test_renamed_switch_is_not_made_again(node):
    switch, off = (node.root(f"{CONF_DIR}/{name}") for name in (SWITCH, f"off-{SWITCH}"))
    os.rename(switch, off)
    node.agent.restart(kill=True)
    assert not os.path.exists(switch), "the agent has switched the node again"
    os.rename(off, switch)


def test_own_port_of_weave_is_no_pod(node):
    """As with --no-bridged-fastdp."""
    node.ip("link set vxlan-6784 master weave")
    node.agent.restart(kill=True)
    wait_stage(node, node, "moved")
    node.ip("link set vxlan-6784 nomaster")


def test_node_has_moved_only_if_the_file_of_weft_is_first(cluster, node, other):
    """No pod is on the bridge, but the next one may go there."""
    def assert_blocked(words):
        plan = wait_stage(node, other, "blocked")
        assert (plan["step"], plan["where"]) == ("repair", other.name), "the step elsewhere"
        wait_until(lambda: words in ask(other)["what"], 30, f"the reason {words}", poll_s=0.3)
        assert words in refusal(other, "switch", "--yes")

    for name in ("00-multus.conf", "05-other.conf"):
        write(other, f"{CONF_DIR}/{name}", "{}")
        assert_blocked(name)
        os.unlink(other.root(f"{CONF_DIR}/{name}"))
    other.agent.stop()
    cluster.start_agent(other, ("--range", RANGE))
    other.agent.wait_ready()
    assert_blocked("WEFT_CNI_CONF_DIR")
    other.agent.stop()
    cluster.start_agent(other, FLAGS)
    other.agent.wait_ready()


def test_weave_stays_while_it_has_a_pod(weave, node, other):
    weave.attach(other.pod("last"))
    wait_step(other, "move")
    other.weftctl("migrate", "switch")
    plan = ask(node)
    assert (plan["step"], stages(plan)) == ("move", {"n1": "moved", "n2": "switched"})


def test_weave_stays_while_a_host_has_no_agent(weave, node):
    weave.count_peers(strangers=1)
    plan = ask(node)
    assert (plan["step"], plan["commands"]) == ("repair", ["weave status peers"])
    weave.count_peers()


def test_weave_stays_while_a_node_is_silent(node, other):
    other.agent.stop()
    assert ask(node)["step"] == "repair"


def test_no_way_back_to_a_weave_that_has_ended(weave, node, screen):
    weave.stop(node)
    screen(refusal(node, "back"))


def test_reset_leaves_the_file_of_weave(node):
    node.agent.stop()
    node.run("weftd", "--reset=force", "--cni-conf-dir", CONF_DIR)
    assert os.listdir(node.root(CONF_DIR)) == ["10-weave.conflist"]
