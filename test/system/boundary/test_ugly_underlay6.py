# SPDX-License-Identifier: Apache-2.0
"""Forged tunnel packets on an IPv6 underlay, where extension headers can hide their port."""

import pytest

from wefttest import Cluster, random_seed
from wefttest.layout import UNDERLAY
from wefttest.place import Netns
from wefttest.ugly import packets
from wefttest.ugly.judge import Party
from wefttest.ugly.siege import Gun, Siege
from wefttest.ugly.town import mac_of

pytestmark = [pytest.mark.slow, pytest.mark.cores(0.25)]


def test_only_the_lan_can_forge_tunnel_packets():
    """The neighbour has a weakness that the manual admits, and shows that the packets are good."""
    packets.skip_without_scapy()
    with Cluster(2, ipv6_lan=True) as cluster:
        (n1, n2), (target, victim) = cluster.nodes, cluster.attach_pods(1)
        cluster.wait_connected()
        n1.sysctl("net/ipv6/conf/eth1/disable_ipv6", 0)
        outsider = Party(Netns(cluster.underlay, "nat-n1"), "stranger")
        neighbour = Party(cluster.underlay.add_netns("neighbour"), "stranger")
        cluster.plug(neighbour.place, "lan", "neighbour", "eth0", f"{UNDERLAY}.100/24")
        guns = {outsider: Gun(outsider.place, "n1-nat", mac_of(n1, "eth1")),
                neighbour: Gun(neighbour.place, "eth0", mac_of(n1, "eth0"))}
        kinds = list(packets.nested(True, (victim.address, target.address),
                                    [mac_of(n1, "weft-vx")]))
        with Siege([Party(target, "container", "shop")], guns, random_seed()) as siege:
            siege.load(kinds, outsider, n2.address, n1.address, 80)
            siege.fire()
            siege.assert_no_breach()
            siege.load(kinds, neighbour, n2.address, n1.address, 80)
            siege.fire()
            with pytest.raises(AssertionError, match="neighbour .* nested tunnels"):
                siege.assert_no_breach()
