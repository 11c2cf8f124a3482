# SPDX-License-Identifier: Apache-2.0
"""Encryption on Linux 6.1 and an IPv6 underlay meets a stopped agent, a small MTU, a new address
and a reinstalled machine."""

import pytest

from wefttest import traffic, wait_until
from wefttest.dual import FLAGS, DualCluster
from wefttest.vm import encrypted
from wefttest.vm.encrypted import WAIT_S, wait_reached

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(900),
              pytest.mark.guest(kernel="6.1")]

TIGHT_MTU = 1355  # 1285 for the tunnel, 1275 for WireGuard
NEW_ADDRESS = "fd00:56::33"


@pytest.fixture(scope="module")
def cluster():
    encrypted.skip_without_wg()
    with DualCluster(2, (*FLAGS, "--encrypt=all"), ipv6_lan=True) as made:
        yield made


@pytest.fixture(scope="module")
def pods(cluster):
    near, far = cluster.attach_pods(1)
    for address in (far.address, far.address6):
        wait_reached(near, address)
    return near, far


def test_rotation_cuts_the_pair_of_a_stopped_agent_until_it_is_back(pods):
    near, far = pods
    far.node.agent.stop()
    assert far.node.name in near.node.weftctl("rotate-key", timeout_s=2 * WAIT_S).split()
    assert encrypted.pairs(near.node) == {"cut": 1}
    assert traffic.ping(near, far.address, 1), "the old key still works"
    far.node.agent.start()
    wait_reached(far, near.address)
    encrypted.wait_pairs(near.node, encrypted=1)


def test_least_mtu_of_ipv6_passes_where_the_tunnel_would_carry_it(cluster, pods):
    def mtus():
        return [node.json("ip", "-j", "link", "show", "weft-wg")[0]["mtu"]
                for node in cluster.nodes]
    near, far = pods
    for node in cluster.nodes:
        node.ip(f"link set eth0 mtu {TIGHT_MTU}")
    wait_until(lambda: max(mtus()) <= 1280, WAIT_S, "weft-wg's new MTU", poll_s=0.5)
    wait_reached(near, far.address6, "-s", 1280 - 48)
    for node in cluster.nodes:
        node.ip("link set eth0 mtu 1500")


def test_pair_follows_a_new_address(pods):
    near, far = pods
    node = far.node
    version = near.node.agent.count("ledger_version")
    old, node.address = node.address, NEW_ADDRESS
    node.ip(f"addr del {old}/64 dev eth0\naddr add {NEW_ADDRESS}/64 dev eth0 nodad")
    node.agent.restart(*(NEW_ADDRESS if word == old else word for word in node.agent.options),
                       ready=False)
    wait_reached(near, far.address)
    # The leader knows the reinstalled machine of the next step by this address.
    near.node.agent.wait_status(lambda status: status["ledger_version"] > version,
                                "the new address in the ledger")


def test_reinstalled_node_returns_with_a_new_key_and_never_in_clear(cluster, pods):
    n1, n2 = cluster.nodes
    old = encrypted.public_key(n2)
    cluster.power_off(n2)
    n2.forget_disk()
    cluster.power_on(n2)
    with encrypted.nothing_readable(n2, encrypted.VXLAN):
        n2.agent.restart()
        wait_reached(pods[0], n2.pod("new").attach().address)
    former, = [peer["name"] for peer in n1.agent.status("peers")["peers"]
               if ".old-" in peer["name"]]
    n1.weftctl("forget", former, "--yes")
    wait_until(lambda: not encrypted.knows_key(n1, old), WAIT_S, "n1 to drop the forgotten key",
               poll_s=0.5)
