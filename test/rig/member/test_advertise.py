#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=advertise time=180 needs=root
"""n1 and n2 are each behind a one-to-one NAT, with the same inner address; n3 is outside."""

import rigroot  # noqa: F401 - test/rig's modules
import check
import probe
import verdicts
from check import Cluster, must, must_equal, step
from node import BEYOND, NAT_ADDRESS, SECRET, UNDERLAY
from space import Netns, NotYet, wait_until


class Natted(Cluster):
    def outer(self, node):
        return node.address if node.name == "n3" else f"{BEYOND}.{20 + node.number}"

    def make_nat(self, node):
        super().make_nat(node)
        box = Netns(self.underlay, f"nat-{node.name}")
        box.ip(f"route add {UNDERLAY}.0/24 via {BEYOND}.1")
        # As many NATs do, it is silent when the inside asks for the outer address.
        box.nft(f"""table ip nat {{
            chain in {{
                type nat hook prerouting priority dstnat
                iifname eth1 dnat to {NAT_ADDRESS}
                ip daddr {self.outer(node)} drop
            }}
        }}
        """)

    def plug_node(self, node):
        super().plug_node(node)
        node.ip(f"route add {BEYOND}.0/24 via {UNDERLAY}.1" if node.name == "n3"
                else "link set eth0 down")

    def start_agent(self, node, extra=()):
        """All get one list of peers, as from one configuration file."""
        node.agent.creates = node.name == "n1"
        node.agent.start("--name", node.name, "--secret-file", SECRET,
                         "--peer", ",".join(map(self.outer, self.nodes)),
                         *([] if node.name == "n3" else ["--advertise", self.outer(node)]))


def check_addresses(cluster):
    for node in cluster.nodes:
        listed = {p["name"]: (p["underlay"], p["endpoint"])
                  for p in node.agent.status("peers")["peers"]}
        must_equal(listed, {n.name: (cluster.outer(n), f"{cluster.outer(n)}:6785")
                            for n in cluster.nodes}, f"the peers of {node.name}")
        must_equal(node.agent.status()["warnings"], [], f"warnings of {node.name}")
    reason = cluster.nodes[0].agent.status()["underlay_reason"]
    must(f"{NAT_ADDRESS} on eth1, advertised as {BEYOND}.21" in reason, reason)


def check_stranger(cluster, pods):
    node = pods[0].node
    mac = node.json("ip", "-j", "link", "show", "weft-vx")[0]["address"]
    before = sum(node.drop_counters().values())
    cluster.outside.run(*probe.python("spoof"), "vxlan", cluster.outer(node), 6785, 6785, mac,
                        pods[1].address, pods[0].address, 7100, 20)
    wait_until(lambda: sum(node.drop_counters().values()) == before + 20 or NotYet("not counted"),
               20, "a stranger's VXLAN through the NAT to be dropped")


def check_reboot(cluster, node):
    """Its record has the outer address, so it is not taken for a copy at another one."""
    cluster.power_off(node)
    cluster.power_on(node)
    cluster.start_agent(node)
    node.agent.wait_ready()
    must("identity" not in node.agent.log_text(True), "it takes itself for a copy")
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
            must(words in advice, f"{asked.name} advises, without '{words}': {advice}")


def all_answer(pods):
    return probe.must_all_answer([(a, b.address, b.name) for a in pods for b in pods if a is not b])


def test():
    with Natted(3) as cluster:
        pods = cluster.attach_pods(1)
        cluster.wait_connected()
        all_answer(pods)
        server = probe.start_server(pods[1], "tcp", "far", 8080)
        must_equal(probe.ask(pods[0], pods[1].address, 8080, 1 << 20),
                   {"name": "far", "client": pods[0].address, "echoed": 1 << 20}, "NAT to NAT")
        probe.stop(server)
        step("pods reach each other through two NATs, and through one")
        check_addresses(cluster)
        check_stranger(cluster, pods)
        for i in (1, 0):
            pods[i] = check_reboot(cluster, cluster.nodes[i])
        all_answer(pods)
        step("a member and the leader are back after a reboot")
        check_wrong_address(cluster, cluster.nodes[1])


if __name__ == "__main__":
    check.main(test)
