# SPDX-License-Identifier: Apache-2.0
"""n1 and n2 are each behind a one-to-one NAT, with the same inner address; n3 is outside."""

import pytest

from wefttest import NotYet, step, traffic, verdicts, wait_until
from wefttest.addresses import all_answer
from wefttest.layout import BEYOND, NAT_ADDRESS
from wefttest.natted import Natted

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]


def check_addresses(cluster):
    for node in cluster.nodes:
        listed = {p["name"]: (p["underlay"], p["endpoint"])
                  for p in node.agent.status("peers")["peers"]}
        assert listed == {n.name: (cluster.outer(n), f"{cluster.outer(n)}:6785")
                          for n in cluster.nodes}, f"the peers of {node.name}"
        assert node.agent.status()["warnings"] == [], f"warnings of {node.name}"
    reason = cluster.nodes[0].agent.status()["underlay_reason"]
    assert f"{NAT_ADDRESS} on eth1, advertised as {BEYOND}.21" in reason, reason


def check_stranger(cluster, pods):
    node = pods[0].node
    mac = node.json("ip", "-j", "link", "show", "weft-vx")[0]["address"]
    before = sum(node.drop_counters().values())
    cluster.outside.run(*traffic.python("spoof"), "vxlan", cluster.outer(node), 6785, 6785, mac,
                        pods[1].address, pods[0].address, 7100, 20)
    wait_until(lambda: sum(node.drop_counters().values()) == before + 20 or NotYet("not counted"),
               20, "a stranger's VXLAN through the NAT to be dropped")


def check_reboot(cluster, node):
    """Its record has the outer address, so it is not taken for a copy at another one."""
    cluster.power_off(node)
    cluster.power_on(node)
    cluster.start_agent(node)
    node.agent.wait_ready()
    assert "identity" not in node.agent.log_text(True), "it takes itself for a copy"
    cluster.wait_connected()
    return node.pod(f"{node.name}-new").attach()


def check_wrong_address(cluster, node):
    """Links work, because the node dials them. The tunnel does not."""
    wrong = f"{BEYOND}.99"
    node.agent.stop()
    node.agent.start(*node.agent.options, "--advertise", wrong)
    verdicts.wait_verdict(cluster.nodes, f"{node.name} is behind NAT, or names the wrong.*",
                          "a wrong --advertise")
    for asked in cluster.nodes:
        if asked is not node:  # It may have heard of the fault before it has measured it.
            wait_until(lambda a=asked: a.agent.status()["faults"][0]["why"], 30, "its own finding")
        advice = str(asked.agent.status()["faults"][0])
        for words in ("WEFT_ADVERTISE", *([] if asked is node else [wrong, cluster.outer(node)])):
            assert words in advice, f"{asked.name} advises, without '{words}': {advice}"


def test_advertise():
    with Natted(3) as cluster:
        pods = cluster.attach_pods(1)
        cluster.wait_connected()
        all_answer(pods)
        server = traffic.start_server(pods[1], "tcp", "far", 8080)
        assert (traffic.ask(pods[0], pods[1].address, 8080, 1 << 20) ==
                {"name": "far", "client": pods[0].address, "echoed": 1 << 20}), "NAT to NAT"
        traffic.stop(server)
        step("pods reach each other through two NATs, and through one")
        check_addresses(cluster)
        check_stranger(cluster, pods)
        for i in (1, 0):
            pods[i] = check_reboot(cluster, cluster.nodes[i])
        all_answer(pods)
        step("a member and the leader are back after a reboot")
        check_wrong_address(cluster, cluster.nodes[1])
