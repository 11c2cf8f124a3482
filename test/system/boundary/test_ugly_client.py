# SPDX-License-Identifier: Apache-2.0
"""Ugly packets from a WireGuard client, whose owner has widened its AllowedIPs."""

import re

import pytest

from wefttest import access, traffic
from wefttest.layout import UNDERLAY
from wefttest.traffic import Dial
from wefttest.ugly.judge import Party
from wefttest.ugly.siege import Gun
from wefttest.ugly.town import Town
from wefttest.vm import encrypted

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(1500),
              pytest.mark.kernel("wireguard")]


@pytest.fixture(scope="module")
def town():
    encrypted.skip_without_wg()
    with Town() as made:
        yield made.build()


@pytest.fixture(scope="module")
def laptop(town):
    n1, cluster = town.nodes[0], town.cluster
    place = cluster.underlay.add_netns("laptop")
    cluster.plug(place, "lan", "laptop", "eth0", f"{UNDERLAY}.100/24")
    file = n1.weftctl("client", "add", "laptop", "--network=blog")
    access.start_client(place, file)
    place.run("wg", "set", "weft", "peer", re.search(r"PublicKey = (\S+)", file)[1],
              "allowed-ips", "0.0.0.0/0,::/0")
    traffic.wait_open(Dial(place, town.far.place))
    party = Party(place, "client", "blog", town.hosts[n1])
    town.guns[party] = Gun(place, "weft")
    return party


@pytest.fixture(scope="module")
def siege(town, laptop):
    return town.besiege(laptop)


def test_client_reaches_only_its_network(town, siege):
    town.assert_holds(siege)


@pytest.mark.parametrize("number", [0, 1], ids=["its own node", "another node"])
def test_open_host_opens_no_other(town, laptop, siege, number):
    n1, node = town.nodes[0], town.nodes[number]
    host = town.hosts[node]
    host.open_to = {"blog"}
    access.offer(n1, [node], "route", "add", node.name, "--network=blog")
    traffic.wait_open(*(Dial(laptop.place, node, "tcp/22", address) for address in host.overlay))
    town.assert_holds(siege)
    siege.wait_arrived(laptop, host, ["TCP flags", "padding", "fragments"])
