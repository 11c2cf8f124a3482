# SPDX-License-Identifier: Apache-2.0
"""A node that cannot encrypt is named with the reason. With --encrypt=all its pods' packets stay
at home. All nodes of a guest have one kernel, so both lack the module; afterwards one alone has
its port taken."""

import pytest

from wefttest import Cluster, routes, traffic, wait_until
from wefttest.vm import encrypted, modules
from wefttest.vm.encrypted import WAIT_S, nothing_readable, restart_with

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(900),
              pytest.mark.guest(without=["wireguard"])]

RETRY_S = 120  # an agent asks for the module once a minute, at least


@pytest.fixture(scope="module")
def pods():
    encrypted.skip_without_wg()
    with Cluster(2) as cluster:
        yield cluster.attach_pods(1)


def wait_pair(near, far, state, why):
    def is_named(status):
        peer, = (peer for peer in status["peers"] if peer["name"] == far.node.name)
        return peer["encryption"] == state and why in peer["encryption_why"]
    near.node.agent.wait_status(is_named, f"a pair that is {state}", "peers")
    assert encrypted.pairs(near.node) == {state: 1}


def assert_cut(pods, why):
    wait_pair(*pods, "cut", why)
    routes.wait_device(*pods, None, WAIT_S)
    for source, target in (pods, pods[::-1]):
        assert traffic.ping(source, target.address, 2), f"{source.name} reaches {target.name}"


def test_default_rule_needs_no_module(pods):
    near, far = pods
    wait_pair(near, far, "plain", "")
    with encrypted.Tcpdump(near.node) as tcpdump:
        traffic.assert_all_answer([(near, far.address, far.name)])
        tcpdump.assert_sees("readable packet")


def test_all_cuts_the_pair(pods):
    near, far = pods
    restart_with(near.node, "all", ready=False)
    for pod in pods:
        pod.node.agent.wait_log("route removed", RETRY_S)
    assert_cut(pods, "WireGuard")
    assert near.node.agent.status()["encryption"]["trouble"] == "no module"
    with nothing_readable(near.node):
        restart_with(far.node, "all", kill=True, ready=False)
        assert_cut(pods, "WireGuard")


def test_pair_encrypts_without_a_restart_once_it_has_module_and_port(pods):
    near, far = pods
    with nothing_readable(near.node):
        holder = encrypted.hold_port(far.node, 6786)
        modules.withhold()
        far.node.agent.wait_log("holds port 6786/udp", RETRY_S)
        wait_until(lambda: not near.node.agent.status()["encryption"]["trouble"], RETRY_S,
                   "n1's device", poll_s=1)
        assert_cut(pods, "port")
        traffic.stop(holder)
        encrypted.wait_sealed(pods)
        far.node.agent.wait_ready()
        encrypted.wait_reached(near, far.address)
