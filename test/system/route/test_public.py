# SPDX-License-Identifier: Apache-2.0
"""Public machines that cannot use WireGuard send nothing until their owner allows clear text.
Another device has WireGuard's port, so that this is the same on a kernel with the module."""

import re

import pytest

from wefttest import Cluster, traffic, wait_until
from wefttest.layout import CONF
from wefttest.lines import Cloud, Lines
from wefttest.vm import encrypted


def enrol_without_wireguard(node, *argv):
    node.ip("link add squatter up type vxlan id 9 dstport 6786")
    node.weftctl(*argv)
    node.agent.start("--conf", CONF)
    node.agent.wait_status(lambda status: status["overlay_ip"], "its blocks")
    node.agent.wait_code("public-network")


def test_pair_fails_closed_and_status_names_the_way_out():
    with Lines(Cloud(), Cloud(), start=False) as cluster:
        n1, n2 = cluster.nodes
        with encrypted.nothing_readable(cluster.router, card="any"):
            enrol_without_wireguard(n1, "init")
            enrol_without_wireguard(n2, *n1.invitation())
            hint = n2.agent.wait_status(lambda status: n1.address in status["faults"][0]["next"],
                                        "the hint to name n1")["faults"][0]["next"]
            assert n2.run("ping", "-c1", "-w1", n1.overlay_address(), check=False).returncode
        with encrypted.Tcpdump(cluster.router, card="any") as tcpdump:
            for node in cluster.nodes:
                node.run("tee", "-a", CONF, stdin="\n" + re.search(r"echo (\S+)", hint)[1])
                node.agent.restart()
            traffic.wait_open(traffic.Dial(n1.add_pod("a"), n2.add_pod("b")))
            tcpdump.assert_sees("clear text")


def assert_apart(own, theirs):
    assert own.run("ping", "-c1", "-w1", theirs.address, check=False).returncode
    traffic.assert_verdicts(refused=[traffic.Dial(theirs, own, "udp/53")])


def lose_lease(cluster, node):
    node.ip("addr flush dev eth0")
    wait_until(lambda: node.agent.status()["underlay"] != node.address, 30, "the address to go")
    return lambda: node.ip(f"addr add {node.address}/24 dev eth0")


def unplug(cluster, node):
    """The node has a static address, which it keeps."""
    cluster.underlay.ip(f"link set {node.name} down")
    node.agent.wait_log("this node may be on another network now")
    return lambda: cluster.underlay.ip(f"link set {node.name} up")


@pytest.mark.parametrize("move", [lose_lease, unplug])
def test_node_on_another_network_with_the_same_addresses_sends_nothing(move):
    """n2 is connected again, but now nobody at n1's address can show n1's key. n1's kernel plays
    the stranger there, which would read n2's packets and send its own."""
    with Cluster(2) as cluster:
        n1, n2 = cluster.nodes
        theirs, own = cluster.attach_pods(1)
        dials = [traffic.Dial(own, theirs), traffic.Dial(theirs, own)]
        traffic.wait_open(*dials)
        n1.agent.stop()
        arrive = move(cluster, n2)
        with encrypted.nothing_readable(n2, f"src {n2.address} and ({encrypted.READABLE})"):
            arrive()
            wait_until(lambda: n2.agent.status()["underlay"] == n2.address, 30, "the new lease")
            assert_apart(own, theirs)
            n2.agent.restart()
            assert_apart(own, theirs)
        n1.agent.start()
        traffic.wait_open(*dials)
