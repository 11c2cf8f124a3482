# SPDX-License-Identifier: Apache-2.0
"""What must not happen during a move from Weave Net, which is its stand-in here."""

import os
import re

import pytest

from wefttest import Cluster, NotYet, keys, step, wait_until
from wefttest.doctors import read, troubles, write
from wefttest.layout import SECRET
from wefttest.weave.migration import (
    BOTH,
    FLAGS,
    RANGE,
    SWITCH,
    ask,
    logs_on_failure,
    must_refuse,
    stages,
    wait_step,
    write_service,
)
from wefttest.weave.weave_standin import CONF_DIR, Weave, add_files

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.cores(0.25)]


def check_same_range(node, words, *flags):
    keys.provide(node.root("/var/lib/weft"), creates=node.number == 1)
    done = node.run("weftd", "--secret-file", SECRET, "--cni-conf-dir", CONF_DIR,
                    *flags, check=False, timeout_s=10)
    assert done.returncode == 1 and words in done.stderr and f"WEFT_RANGE={RANGE}" in done.stderr, (
        f"weftd in Weave's range: {done}")
    assert not os.path.exists(node.root("/var/lib/weft/node.log")), "it has created nothing"


def check_kube_proxy(node):
    for cidr in ("10.32.0.0/12", RANGE):
        write_service(node, ["10.32.0.9"], cidr)
        plan = wait_step(node, "proxy")
        assert f"s,{cidr},{BOTH}," in plan["commands"][0], f"one prefix for both: {plan}"
        assert ([f["command"] for f in troubles(node) if f["check"] == "kube-proxy"] ==
                plan["commands"]), "doctor's command"
        must_refuse(node, "clusterCIDR", "switch")
    write_service(node, ["10.32.0.9"])


def check_obstacles(node):
    assert ask(node)["commands"] == ["weftctl migrate --yes"], "with encryption"
    must_refuse(node, "encrypts", "switch")
    write(node, f"{CONF_DIR}/00-multus.conf", "{}")
    must_refuse(node, "00-multus.conf", "switch", "--yes")
    os.unlink(node.root(f"{CONF_DIR}/00-multus.conf"))
    address = re.search(r"inet (\S+)", node.run("ip", "addr", "show", "dev", "weave"))[1]
    node.ip(f"addr del {address} dev weave")
    must_refuse(node, "has no address", "switch", "--yes")
    node.ip(f"addr add {address} dev weave")
    node.run("mount", "-o", "bind,ro", CONF_DIR, CONF_DIR)
    must_refuse(node, "Read-only", "switch", "--yes")
    node.run("umount", CONF_DIR)


def check_switch(node):
    assert ask(node, "--yes")["commands"] == ["weftctl migrate switch --yes"], "once accepted"
    node.run("sh", "-ec", "weftctl migrate switch --yes & weftctl migrate switch --yes; wait $!")
    assert (sorted(os.listdir(node.root(CONF_DIR))) ==
            [SWITCH, "10-weave.conflist", "10-weft.conflist"]), "files after two at once"
    wanted = read(node, f"{CONF_DIR}/10-weft.conflist").replace('"weft"', '"weave"', 1)
    assert read(node, f"{CONF_DIR}/{SWITCH}") == wanted, "Weft's plugins under Weave's name"
    assert node.agent.status()["warnings"] == [], "warnings after the switch"
    write(node, f"{CONF_DIR}/{SWITCH}", "of an older version")
    restart(node)
    assert read(node, f"{CONF_DIR}/{SWITCH}") == wanted, "the file after an upgrade"


def restart(node):
    node.agent.kill()
    node.agent.start()
    node.agent.wait_ready()


def check_renamed_switch(node):
    switch, off = (node.root(f"{CONF_DIR}/{name}") for name in (SWITCH, f"off-{SWITCH}"))
    os.rename(switch, off)
    restart(node)
    assert not os.path.exists(switch), "the agent has switched the node again"
    os.rename(off, switch)


def wait_stage(asked, node, stage):
    def reached():
        plan = ask(asked)
        return plan if stages(plan)[node.name] == stage else NotYet(str(plan))
    return wait_until(reached, 30, f"{node.name} to be '{stage}'", poll_s=0.3)


def check_own_port(node):
    """As with --no-bridged-fastdp."""
    node.ip("link set vxlan-6784 master weave")
    restart(node)
    wait_stage(node, node, "moved")
    node.ip("link set vxlan-6784 nomaster")


def check_unreadable(asked, node):
    wait_stage(asked, node, "on Weave")
    node.run("sh", "-ec", f"mv {CONF_DIR} {CONF_DIR}.away; touch {CONF_DIR}")
    wait_stage(asked, node, "unknown")
    node.run("sh", "-ec", f"rm {CONF_DIR}; mv {CONF_DIR}.away {CONF_DIR}")
    wait_stage(asked, node, "on Weave")


def check_blocked(rig, asked, node):
    """No pod is on the bridge, but the next one may go there."""
    def must_block(words):
        plan = wait_stage(asked, node, "blocked")
        assert (plan["step"], plan["where"]) == ("repair", node.name), "the step elsewhere"
        wait_until(lambda: words in ask(node)["what"], 30, f"'{words}' as the reason", poll_s=0.3)
        must_refuse(node, words, "switch", "--yes")

    for name in ("00-multus.conf", "05-other.conf"):
        write(node, f"{CONF_DIR}/{name}", "{}")
        must_block(name)
        os.unlink(node.root(f"{CONF_DIR}/{name}"))
    node.agent.stop()
    rig.start_agent(node, ("--range", RANGE))
    node.agent.wait_ready()
    must_block("WEFT_CNI_CONF_DIR")
    node.agent.stop()
    rig.start_agent(node, FLAGS)
    node.agent.wait_ready()


def check_stranger(weave, node):
    """A host has Weave, and no agent."""
    weave.count_peers(strangers=1)
    plan = ask(node)
    assert (plan["step"], plan["commands"]) == ("repair", ["weave status peers"]), "the step"
    weave.count_peers()


def test_migrate_guards():
    with Cluster(2, start=False) as rig, logs_on_failure(rig):
        n1, n2 = rig.nodes
        add_files(n1, bin_dir="/tmp/early")
        check_same_range(n1, "may have 10.32.0.0/12")
        weave = Weave(rig.nodes, npc=False, encrypted=True).install()
        check_same_range(n1, "has 10.32.0.0/12", "--allow-overlap=on")
        step("Weave's range is refused, also before its bridge exists")
        rig.start_agents(FLAGS)
        check_unreadable(n1, n2)
        check_kube_proxy(n1)
        check_obstacles(n1)
        check_switch(n1)
        check_renamed_switch(n1)
        check_own_port(n1)
        step("the switch waits for each obstacle")
        check_blocked(rig, n1, n2)
        step("a node has moved only if Weft's file is the first")

        weave.attach(n2.pod("last"))
        wait_step(n2, "move")
        n2.run("weftctl", "migrate", "switch")
        plan = ask(n1)
        assert (plan["step"], stages(plan)) == ("move", {"n1": "moved", "n2": "switched"}), (
            "while one pod of Weave's is left")
        check_stranger(weave, n1)
        n2.agent.stop()
        assert ask(n1)["step"] == "repair", "while the node with that pod is silent"
        weave.stop(n1)
        must_refuse(n1, "does not run", "back")
        step("Weave is not removed too early, and no node goes back to a Weave that has ended")

        n1.agent.stop()
        n1.run("weftd", "--reset=force", "--cni-conf-dir", CONF_DIR)
        assert os.listdir(n1.root(CONF_DIR)) == ["10-weave.conflist"], "files after a reset"
