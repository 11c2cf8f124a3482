# SPDX-License-Identifier: Apache-2.0
"""The fast path on Debian's kernel. Established connections of pods bypass the rules: to a pod of
the same node, of another, and behind a Service. They lose no packet when the flowtable, an agent
or its version changes, and conntrack calls none invalid. The list of devices is repaired."""

import os
import shutil
import time

import pytest

from wefttest import Cluster, NotYet, Skip, step, wait_until
from wefttest.agent import CONFINE
from wefttest.previous import OLD, build_previous
from wefttest.vm import fast
from wefttest.vm.fast import SERVICE, Flows

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(1500),
              pytest.mark.kernel("flowtable")]

SILENT_S = 40  # a flow leaves the flowtable after 30


def check_list(node):
    fast.wait_listed(node, "with all pods")
    status = node.agent.status()["kernel"]
    assert (status["fast_path"], status["repaired"]) == ("flowtable", 0), "the status"
    pod = node.pod("late").attach()
    fast.wait_listed(node, "with a new pod")
    pod.detach()
    pod.attach()
    fast.wait_listed(node, "with a new host veth of the same name")
    assert "another program" not in node.agent.log_text(), "the agent blames another program"
    for verb, name, words in (("delete", pod.host_end, "deleted from"),
                              ("add", "eth1", "added to")):
        hook = "hook ingress priority 0; counter;" if verb == "add" else ""
        node.nft(f"{verb} flowtable inet weft fastpath {{ {hook} devices = {{ {name} }}; }}")
        node.agent.wait_log(f"{name} {words} flowtable fastpath by another program")
        fast.wait_listed(node, f"after {name} was {words} it")
    assert node.agent.count("kernel", "repaired") == 2, "repairs"
    pod.remove()
    node.ip("link del weft-vx")
    wait_until(node.overlay_address, 30, "a new tunnel")
    fast.wait_listed(node, "with a new tunnel")
    node.nft("delete table inet weft")
    fast.wait_listed(node, "in a new table")
    step("the flowtable lists the tunnel and each host veth, whatever happens to them")


def check_changes(cluster, client):
    n1, n2 = nodes = cluster.nodes

    def goes_on(what):
        client.wait_fast(nodes, what)
        client.assert_none_lost(nodes, what)
        step(f"fast and unharmed {what}")
    n1.nft("flush chain inet weft forward\ndelete flowtable inet weft fastpath")
    n1.agent.wait_log("flowtable fastpath deleted by another program")
    goes_on("after the flowtable was deleted")
    n1.agent.kill()
    for node in nodes:
        fast.restart(node)
    goes_on("after kill -9 and a restart")
    assert fast.restart(n2, "--fast-path=off")["kernel"]["fast_path"] == "off", "the status"
    assert fast.listed(n2) is None, "the flowtable with --fast-path=off"
    before = fast.count(n2, "slow")
    client.wait_more()
    assert fast.count(n2, "slow") >= before + 10, "packets bypass the rules with --fast-path=off"
    fast.restart(n2)
    goes_on("after --fast-path=off and auto")
    if previous := os.environ["WEFT_PREVIOUS"]:
        shutil.copy(previous, os.path.join(cluster.tools, OLD))
        fast.restart(n2, program=OLD)
        client.wait_more()
        fast.restart(n2)
        goes_on("after a downgrade and an upgrade")


def check_silence(nodes, client):
    client.order("pause")
    until = time.monotonic() + SILENT_S
    wait_until(lambda: time.monotonic() > until and not any(map(fast.offloaded, nodes))
               or NotYet("still offloaded"), 3 * SILENT_S, "silent flows leaving", poll_s=1)
    client.order("resume")
    client.wait_fast(nodes, "after silence")
    client.assert_none_lost(nodes, "after silence")
    step(f"fast and unharmed after {SILENT_S} s of silence")


def check_reset(node):
    node.agent.stop()
    node.run(*CONFINE, "weftd", "--reset=force")
    assert (fast.listed(node), node.weft_table(), node.weft_links()) == (None, [], []), (
        "flowtable, table and links after a reset")


def test_fast():
    if "WEFT_PREVIOUS" not in os.environ:
        try:
            os.environ["WEFT_PREVIOUS"] = build_previous()
        except Skip:
            os.environ["WEFT_PREVIOUS"] = ""
    with Cluster(2) as cluster:
        n1, n2 = nodes = cluster.nodes
        pods = [n1.pod("client").attach(), n1.pod("near").attach(), n2.pod("far").attach()]
        check_list(n1)
        cluster.wait_connected()
        client, near, far = map(Flows, pods)
        for node in nodes:
            node.nft(fast.PROXY)
        fast.serve(n1, far.pod)
        for name, address in (("near", near.pod.address), ("far", far.pod.address),
                              ("service", SERVICE)):
            for protocol in ("tcp", "udp"):
                client.order(f"open {protocol}-{name} {protocol} {address}")
        client.wait_fast(nodes, "of new connections")
        assert [fast.offloaded(node) for node in nodes] == [6, 4], "offloaded connections"
        step("TCP and UDP bypass the rules: on one node, across nodes, behind a Service")
        check_changes(cluster, client)
        check_silence(nodes, client)
        client.close_all()
        assert [fast.count(node, "invalid") for node in nodes] == [0, 0], "invalid at the end"
        check_reset(n2)
    if not os.environ["WEFT_PREVIOUS"]:
        raise Skip("git has no previous version: all passed but the upgrade")
