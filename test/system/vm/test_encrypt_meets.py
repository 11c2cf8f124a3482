# SPDX-License-Identifier: Apache-2.0
"""Encryption on Linux 6.1 and an IPv6 underlay meets a stopped agent, a small MTU, a new address
and a reinstalled machine."""

import pytest

from wefttest import NotYet, step, traffic, wait_until
from wefttest.dual import FLAGS, DualCluster
from wefttest.vm import encrypted
from wefttest.vm.encrypted import WAIT_S, Capture

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(2400),
              pytest.mark.guest(kernel="6.1")]

TIGHT_MTU = 1355  # 1285 for the tunnel, 1275 for WireGuard
NEW_ADDRESS = "fd00:56::33"


def wait_reached(source, address, *flags):
    def answers():
        trouble = traffic.ping(source, address, 1, *flags)
        return not trouble or NotYet(trouble)
    wait_until(answers, 2 * WAIT_S, f"{source.name} to reach {address}", poll_s=0.2)


def wait_pair(node, state):
    wait_until(lambda: encrypted.pairs(node) == {state: 1} or NotYet(str(encrypted.pairs(node))),
               WAIT_S, f"{node.name} to call its pair {state}", poll_s=1)


def check_rotation_without_peer(near, far):
    far.node.agent.stop()
    said = near.node.run("weftctl", "rotate-key", timeout_s=2 * WAIT_S)
    assert said.split()[-1] == far.node.name, f"rotate-key does not name the peer: {said}"
    assert encrypted.pairs(near.node) == {"cut": 1}, "the pairs"
    assert traffic.ping(near, far.address, 1), "the old key still works"
    far.node.agent.start()
    wait_reached(far, near.address)
    wait_pair(near.node, "encrypted")
    step("rotate-key cuts a stopped agent's pair until that agent is back")


def check_tight_mtu(near, far):
    for pod in (near, far):
        pod.node.ip(f"link set eth0 mtu {TIGHT_MTU}")
    for node in (near.node, far.node):
        wait_until(lambda n=node: n.json("ip", "-j", "link", "show", "weft-wg")[0]["mtu"] <= 1280,
                   WAIT_S, "weft-wg's new MTU", poll_s=0.5)
    wait_reached(near, far.address6, "-s", 1280 - 48)
    for pod in (near, far):
        pod.node.ip("link set eth0 mtu 1500")
    step("a packet of IPv6's least size passes where the tunnel would carry it")


def check_new_address(near, far):
    node = far.node
    old, node.address = node.address, NEW_ADDRESS
    node.ip(f"addr del {old}/64 dev eth0\naddr add {NEW_ADDRESS}/64 dev eth0 nodad")
    node.agent.stop()
    node.agent.start(*(NEW_ADDRESS if word == old else word for word in node.agent.options))
    wait_reached(near, far.address)
    step("the pair follows a new address")


def check_reinstall(cluster, near, node):
    old = node.run("wg", "show", "weft-wg", "public-key").strip()
    cluster.power_off(node)
    node.forget_disk()
    cluster.power_on(node)
    with Capture(node, encrypted.VXLAN) as capture:
        node.agent.start()
        node.agent.wait_ready(2 * WAIT_S)
        wait_reached(near, node.pod("new").attach().address)
        capture.must_be_empty("while a reinstalled node joined")
    former, = [p["name"] for p in near.node.agent.status("peers")["peers"] if ".old-" in p["name"]]
    near.node.run("weftctl", "forget", former, "--yes")
    wait_until(lambda: old not in near.node.run("wg", "show", "all", "dump"), WAIT_S,
               "the peer to drop the forgotten key", poll_s=0.5)
    step("a reinstalled node comes back with a new key, and never in clear")


def test_encrypt_meets():
    encrypted.must_have_wg()
    with DualCluster(2, (*FLAGS, "--encrypt=all"), ipv6_lan=True) as cluster:
        near, far = cluster.attach_pods(1)
        for address in (far.address, far.address6):
            wait_reached(near, address)
        check_rotation_without_peer(near, far)
        check_tight_mtu(near, far)
        check_new_address(near, far)
        check_reinstall(cluster, near, far.node)
