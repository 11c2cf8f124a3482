# SPDX-License-Identifier: Apache-2.0
"""Ugly packets through a published port and an exit. n1 is the front node, web on n2 the target,
and far on n2 has the exit. The two nodes encrypt, as they would on the internet."""

import signal

import pytest

from wefttest import dual, random_seed, traffic
from wefttest.front import wait_seen
from wefttest.layout import NAT_ROUTER, OUTSIDE, UNDERLAY
from wefttest.ugly import packets
from wefttest.ugly.judge import Party
from wefttest.ugly.siege import Gun, Siege
from wefttest.ugly.town import Town
from wefttest.vm import encrypted

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(1500),
              pytest.mark.kernel("wireguard"), pytest.mark.shares("publish")]

PUBLIC, VISITOR = ("203.0.113.1", "2001:db8:7::1"), ("198.51.100.77", "2001:db8:100::77")
METADATA = "168.63.129.16"


@pytest.fixture(scope="module")
def town():
    encrypted.skip_without_wg()
    with Town("--encrypt=all") as made:
        (n1, _), cluster = made.build().nodes, made.cluster
        n1.ip(f"""addr add {PUBLIC[0]} dev eth0
                  addr add {PUBLIC[1]}/128 dev eth0 nodad preferred_lft 0
                  route add {METADATA} via {NAT_ROUTER}""")
        cluster.router.ip(f"route add {PUBLIC[0]} via {n1.address}")
        n1.sysctl("net/ipv4/conf/all/rp_filter", 0)
        n1.weftctl("publish", "443:80,443:80/udp", "web", "--network=shop", "via", "n1")
        n1.weftctl("route", "add", "default", "--network=blog")
        wait_seen(made.far.place, OUTSIDE, 445, cluster.outside, n1.address)
        made.web.published, made.web.served = {(address, 443) for address in PUBLIC}, 80
        made.far.exit = set(PUBLIC)
        made.visitor, made.hidden = made.add_neighbour(), Party(made.add_outsider().place, "hidden")
        yield made


@pytest.fixture(scope="module")
def siege(town):
    """One for all tests, or a late packet would be taken for the next test's shot."""
    parties = [*town.hosts.values(), town.outside, town.hidden, town.db, town.web, town.near,
               town.far]
    with Siege(parties, {}, random_seed()) as made:
        yield made


def load(siege, sender, sources, addresses, port, kinds=packets.malformed, **how):
    """From each source to each address of its family."""
    for source in sources:
        for address in addresses:
            if (":" in source) == (":" in address):
                siege.load(kinds(":" in address), sender, source, address, port, **how)


def few(six):
    return [*packets.lengths_and_checksums(), *packets.fragments(), *packets.options(six)]


def assert_holds(siege, sender, receiver):
    siege.fire()
    siege.wait_arrived(sender, receiver, ["plain", "TCP flags", "fragments"])
    siege.assert_no_breach()


def test_visitor_reaches_only_the_port_and_claims_no_address(town, siege):
    db, visitor = town.db.place, town.visitor
    siege.guns[visitor] = town.guns[visitor]
    load(siege, visitor, VISITOR, PUBLIC, 443)
    load(siege, visitor, VISITOR, (town.web.place.address, town.web.place.address6), 80)
    load(siege, visitor, (f"{UNDERLAY}.100", "100.64.0.9", f"{dual.LAN}:100"), PUBLIC, 443)
    load(siege, visitor, (db.address, db.address6, *town.db.host.overlay), PUBLIC, 443, few,
         is_forged=True)
    assert_holds(siege, visitor, town.web)


def test_exit_reaches_nothing_of_its_gateway(town, siege):
    far = town.far
    siege.guns[far], own = town.guns[far], (far.place.address, far.place.address6)
    for addresses, port in (PUBLIC, 22), (PUBLIC, 443), ((METADATA, OUTSIDE, dual.OUTSIDE), 80):
        load(siege, far, own, addresses, port)
    assert_holds(siege, far, town.outside)


def test_front_node_reaches_only_published_ports(town, siege):
    """Its root sends into the tunnel whatever it likes."""
    (n1, n2), web, far = town.nodes, town.web.place, town.far.place
    front = Party(n1, "front")
    siege.guns[front] = Gun(n1, "weft-wg")
    n1.agent.process.send_signal(signal.SIGSTOP)
    n1.run("wg", "set", "weft-wg", "peer", encrypted.public_key(n2),
           "allowed-ips", "0.0.0.0/0,::/0")
    load(siege, front, VISITOR, (web.address, web.address6), 80)
    load(siege, front, VISITOR, (web.address, web.address6), 81)
    load(siege, front, VISITOR, (far.address, far.address6, *town.hosts[n2].overlay), 80)
    load(siege, front, VISITOR, (n2.address, dual.card_of(n2), OUTSIDE, dual.OUTSIDE), 22, few)
    load(siege, front, (f"{UNDERLAY}.100", f"{dual.LAN}:100"), (web.address, web.address6), 80, few)
    try:
        assert_holds(siege, front, town.web)
    finally:
        n1.agent.process.send_signal(signal.SIGCONT)
    traffic.wait_open(traffic.Dial(town.db.place, web))
