# SPDX-License-Identifier: Apache-2.0
"""Ugly packets against the home n2, from its container with an exit and from the manager n1, which
has also written routes to which n2 has not agreed."""

import pytest

from wefttest import dual, random_seed, traffic
from wefttest.front import wait_seen
from wefttest.layout import NAT_ADDRESS, NAT_ROUTER, OUTSIDE
from wefttest.names import GATEWAY
from wefttest.place import Netns
from wefttest.traffic import Dial
from wefttest.ugly import packets
from wefttest.ugly.judge import Party
from wefttest.ugly.siege import Gun, Siege
from wefttest.ugly.town import HOST_PORT, Town, mac_of

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(900)]


@pytest.fixture(scope="module")
def town():
    with Town() as made:
        n1, n2 = made.build().nodes
        for command in ("route add default via n1", "route add n2 --node n1",
                        "route add 10.0.2.0/24 via n2"):
            n1.weftctl(*command.split(), "--network=blog")
        made.router = Party(Netns(made.cluster.underlay, "nat-n2"), "hidden")
        furnish(made)
        yield made


def furnish(town):
    n1, n2 = town.nodes
    n2.ip(f"route replace default via {NAT_ROUTER}")
    ports = [{"hostPort": HOST_PORT, "containerPort": 80, "protocol": name}
             for name in traffic.KINDS]
    town.panel = town.add_container(n2, "panel", "shop", runtimeConfig={"portMappings": ports})
    town.panel.host_ports = {(address, HOST_PORT) for address in town.addresses_of(n2)}
    town.site = town.add_container(n2, "site", "blog")
    town.site.exit = {n1.address, dual.card_of(n1)}
    wait_seen(town.site.place, OUTSIDE, 445, town.cluster.outside, n1.address)


def besiege(town):
    (n1, n2), site, panel = town.nodes, town.site, town.panel.place
    cloud = town.hosts[n1]
    siege = Siege([*town.hosts.values(), town.outside, town.router, town.panel, town.near],
                  {site: Gun(site.place, "eth0", mac_of(n2, site.place.host_end)),
                   cloud: Gun(n1, "weft-vx", mac_of(n2, "weft-vx"))}, random_seed())
    overlay = sorted(town.hosts[n2].overlay)
    targets = [*((address, port) for address in overlay for port in (22, HOST_PORT)),
               (NAT_ADDRESS, 22), (NAT_ROUTER, 80), (panel.address, 80), (panel.address6, 80)]
    for sender, sources, more in (
            (site, (site.place.address, site.place.address6),
             [(GATEWAY, 22), (n2.address, HOST_PORT), (dual.card_of(n2), 22), (OUTSIDE, 80),
              (town.near.place.address, 80)]),
            (cloud, cloud.overlay, [(OUTSIDE, 80)])):
        for address, port in targets + more:
            source, = (one for one in sources if (":" in one) == (":" in address))
            siege.load(packets.malformed(":" in address), sender, source, address, port)
    return siege


def assert_holds(town, siege):
    traffic.wait_open(Dial(town.site.place, town.near.place))
    siege.fire()
    siege.wait_arrived(town.site, town.near, ["plain", "TCP flags", "fragments"])
    siege.assert_no_breach()


def test_at_rest_and_while_the_agent_restarts(town):
    home = town.nodes[1]
    with besiege(town) as siege:
        assert_holds(town, siege)
        with siege.firing():
            home.agent.kill()
        siege.fire()
        with siege.firing():
            home.agent.restart()
            home.agent.wait_fast_path()
        assert_holds(town, siege)


def test_after_a_reboot(town):
    home = town.nodes[1]
    town.cluster.power_off(home)
    town.cluster.power_on(home)
    home.sysctl(dual.FORWARDING, 1)
    home.ip(f"addr add {dual.card_of(home)}/64 dev eth0 nodad")
    home.agent.restart()
    furnish(town)
    with besiege(town) as siege:
        assert_holds(town, siege)


def test_during_recover(town):
    n1, n2 = town.nodes
    with besiege(town) as siege:
        with siege.firing():
            town.enrol(n1, *town.enrol(n2, "recover", "--yes").split()[-3:])
        assert_holds(town, siege)
