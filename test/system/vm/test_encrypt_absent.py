# SPDX-License-Identifier: Apache-2.0
"""A node that cannot encrypt is named with the reason. With --encrypt=all its pods' packets stay
at home; with prefer they travel in clear, and the status says so. All nodes of a guest have one
kernel, so both lack the module; afterwards one alone has its port taken."""

import os

import pytest

from wefttest import Cluster, NotYet, step, traffic, wait_until
from wefttest.vm import encrypted, guest
from wefttest.vm.encrypted import WAIT_S, Capture, restart, wait_sealed

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(1500),
              pytest.mark.guest(without=["wireguard"])]

RETRY_S = 90  # an agent asks for the module once a minute, at least


def wait_pair(node, other, state, why):
    def named():
        peer, = (p for p in node.agent.status("peers")["peers"] if p["name"] == other.name)
        return (peer["encryption"] == state and why in peer["encryption_why"]
                or NotYet(f"{peer['encryption']}: {peer['encryption_why']}"))
    wait_until(named, WAIT_S, f"{node.name} to call {other.name} {state}", poll_s=1)
    assert encrypted.pairs(node) == {state: 1}, "pairs in the status"


def check_cut(nodes, pods, why):
    wait_pair(*nodes, "cut", why)
    for source, target in (pods, pods[::-1]):
        wait_until(lambda s=source, t=target: not s.node.route_to(t.address), WAIT_S, "no route")
        assert traffic.ping(source, target.address, 2), f"{source.name} reaches {target.name}"


def test_encrypt_absent():
    encrypted.must_have_wg()
    with Cluster(2) as cluster:
        n1, n2 = nodes = cluster.nodes
        for node in nodes:
            restart(node, "prefer")
        pods = cluster.attach_pods(1)
        wait_pair(n1, n2, "fallback", "WireGuard")
        assert n1.agent.status()["encryption"]["trouble"] == "no module", "the trouble"
        with Capture(n1) as capture:
            traffic.assert_all_answer([(pods[0], pods[1].address, pods[1].name)])
            capture.must_see("readable packet with prefer")
        step("prefer: without the module the pair is plain, and counted so")

        restart(n1, "all", ready=False)
        check_cut(nodes, pods, "WireGuard")
        with Capture(n1) as capture:
            restart(n2, "all", kill=True, ready=False)
            check_cut(nodes, pods, "WireGuard")
            step("all: without the module the pair has no route")
            holder = encrypted.hold_port(n2, 6786)
            os.unlink(guest.WITHHELD)
            n2.agent.wait_log("holds port 6786/udp", RETRY_S)
            wait_until(lambda: not n1.agent.status()["encryption"]["trouble"], RETRY_S,
                       "n1's device", poll_s=1)
            check_cut(nodes, pods, "port")
            step("all: a taken port is named on the other node")
            traffic.stop(holder)
            wait_sealed(nodes, pods)
            n2.agent.wait_ready()
            wait_until(lambda: traffic.ping(pods[0], pods[1].address, 1) is None, WAIT_S, "an answer")
            capture.must_be_empty("with --encrypt=all")
        step("with module and port the pair encrypts, without a restart")
