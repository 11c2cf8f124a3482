# SPDX-License-Identifier: Apache-2.0
"""The lines are what they claim to be. No agent runs here."""

import contextlib
import socket

import pytest

from wefttest import traffic
from wefttest.lines import DS_LITE, FULL_CONE, PPPOE, SYMMETRIC, Cloud, Home, Lines

pytestmark = [pytest.mark.slow, pytest.mark.cores(0.5)]

KINDS = {
    "cloud": Cloud(ipv6=True), "mapped": Cloud(one_to_one=True),
    "six": Cloud(ipv4=False, ipv6=True),
    "dsl": Home(mtu=PPPOE, ipv6=True), "lite": DS_LITE, "neighbour": DS_LITE,
    "cone": Home(nat=FULL_CONE), "symmetric": Home(nat=SYMMETRIC),
    "unfiltered": Home(filters_input=False), "small": Home(mtu=1400, drops_fragments=True),
    "hub": Home(forwards_ports=True),
}


@pytest.fixture(scope="module")
def at():
    with Lines(*KINDS.values(), start=False) as net:
        yield dict(zip(KINDS, net.nodes), net=net)


@pytest.fixture
def bind():
    with contextlib.ExitStack() as stack:
        yield lambda node, port, six=False: stack.enter_context(
            traffic.listen(node, six, "udp", port))


def seen_as(client, server, address):
    client.sendto(b"?", (address, server.getsockname()[1]))
    return traffic.receive(server, "the datagram")[1][:2]


@pytest.mark.parametrize("name, keeps_port, admits_strangers", [
    ("dsl", True, False), ("lite", True, False), ("cone", True, True), ("symmetric", False, False),
    ("mapped", True, True)])
def test_kind_of_nat(at, bind, name, keeps_port, admits_strangers):
    cloud, client = at["cloud"], bind(at[name], 5000)
    first, second, stranger = (bind(cloud, port) for port in (5001, 5002, 5003))
    outer = seen_as(client, first, cloud.address)
    assert outer[0] == at[name].site.public
    assert (seen_as(client, second, cloud.address) == outer) == keeps_port
    stranger.sendto(b"stranger", outer)
    first.sendto(b"answer", outer)
    assert (traffic.receive(client, "the answer")[0] == b"stranger") == admits_strangers


@pytest.mark.parametrize("name, loses_port", [("dsl", False), ("unfiltered", True)])
def test_stranger_takes_the_port_of_a_router_that_does_not_filter(at, bind, name, loses_port):
    server = bind(at["cloud"], 5011)
    server.sendto(b"?", (at[name].site.public, 5010))
    assert (seen_as(bind(at[name], 5010), server, at["cloud"].address)[1] != 5010) == loses_port


def test_who_can_be_reached(at):
    cloud, dsl, lite, hub = at["cloud"], at["dsl"], at["lite"], at["hub"]
    traffic.assert_verdicts(
        allowed=[traffic.Dial(dsl, at["six"]), traffic.Dial(lite, at["six"]),
                 traffic.Dial(dsl, at["mapped"], address=at["mapped"].site.public),
                 *(traffic.Dial(cloud, hub, port, hub.site.public)
                   for port in ("tcp/6785", "udp/6786"))],
        refused=[traffic.Dial(cloud, dsl, address=dsl.address6),
                 traffic.Dial(cloud, hub, address=hub.site.public),
                 traffic.Dial(at["neighbour"], lite, address=lite.site.public)])


@pytest.mark.parametrize("name, mtu", [("dsl", 1492), ("lite", 1460), ("small", 1400)])
def test_larger_packets_are_fragmented_and_tcp_is_clamped(at, name, mtu):
    home, cloud = at[name], at["cloud"]
    with traffic.listen(cloud, False, "tcp", 80), \
            traffic.new_socket(home, False, socket.SOCK_STREAM) as client:
        client.settimeout(traffic.WAIT_S)
        client.connect((cloud.address, 80))
        assert client.getsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG) == mtu - 52
    sent = home.site.line_bytes()
    assert traffic.ping(home, cloud.address, 5, "-Mdont", f"-s{mtu - 28}") is None
    assert home.site.fragments() == 0
    assert home.site.line_bytes() - sent >= 2 * (mtu + 14)
    trouble = traffic.ping(home, cloud.address, 1, "-Mdont", f"-s{mtu - 27}")
    assert bool(trouble) == home.site.kind.drops_fragments
    assert home.site.fragments() == (2 if trouble else 4)


@pytest.mark.parametrize("name", ["dsl", "lite", "cloud"])
def test_addresses_change_and_a_name_follows(at, bind, name):
    node, mapped, six = at[name], at["mapped"], at["six"]
    before = {node.site.public, node.address6}
    node.site.change_address()
    assert before.isdisjoint({node.site.public, node.address6})
    assert seen_as(bind(node, 5020), bind(mapped, 5021), mapped.site.public)[0] == node.site.public
    assert seen_as(bind(node, 5020, True), bind(six, 5021, True), six.address)[0] == node.address6
    at["net"].point("home.example", node.site.public)
    assert mapped.run("getent", "hosts", "home.example").split()[0] == node.site.public


def test_address_changes_as_often_as_a_soak_needs(at):
    for _ in range(16):
        at["cone"].site.change_address()
    traffic.assert_verdicts([traffic.Dial(at["cone"], at["cloud"])])


def test_machine_returns_and_a_cut_heals(at):
    net, dsl, cloud = at["net"], at["dsl"], at["cloud"]
    net.power_off(cloud)
    cloud.site.change_address()
    net.power_on(cloud)
    net.cut_between((dsl.site, cloud.site))
    traffic.assert_verdicts([traffic.Dial(at["cone"], cloud)], [traffic.Dial(dsl, cloud)])
    net.cut_between()
    traffic.assert_verdicts([traffic.Dial(dsl, cloud)])
