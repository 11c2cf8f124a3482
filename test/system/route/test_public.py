# SPDX-License-Identifier: Apache-2.0
"""Public machines that cannot use WireGuard send nothing until their owner allows clear text.
Another device has WireGuard's port, so that this is the same on a kernel with the module."""

import re

from wefttest import traffic
from wefttest.layout import CONF
from wefttest.public import Internet
from wefttest.vm import encrypted


def enrol_without_wireguard(node, *argv):
    """Returns the hint of its status."""
    node.ip("link add squatter up type vxlan id 9 dstport 6786")
    node.weftctl(*argv)
    node.agent.start("--conf", CONF)
    node.agent.wait_status(lambda status: status["overlay_ip"], "its blocks")
    return node.agent.wait_code("public-network")["faults"][0]["next"]


def test_pair_fails_closed_and_status_names_the_way_out():
    with Internet(2, start=False) as cluster:
        n1, n2 = cluster.nodes
        cluster.connect()
        with encrypted.nothing_readable(cluster.router):
            enrol_without_wireguard(n1, "init")
            hint = enrol_without_wireguard(n2, *n1.invitation())
            assert n2.run("ping", "-c1", "-w1", n1.overlay_address(), check=False).returncode
        with encrypted.Tcpdump(cluster.router) as tcpdump:
            for node in cluster.nodes:
                node.run("tee", "-a", CONF, stdin="\n" + re.search(r"echo (\S+)", hint)[1])
                node.agent.restart()
            traffic.wait_open(traffic.Dial(n1.add_pod("a"), n2.add_pod("b")))
            tcpdump.assert_sees("clear text")
