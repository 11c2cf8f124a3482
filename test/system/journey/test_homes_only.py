# SPDX-License-Identifier: Apache-2.0
"""Follows docs/guides/homes-only.md. `hub` and `beside` share a home on PPPoE, whose router
forwards Weft's ports. `far` is in another home, behind a symmetric NAT. Nobody changes a
setting."""

import pytest

from wefttest.journey import steps
from wefttest.journey.internet import Internet, start_server, wait_fetches, wait_verdict
from wefttest.lines import PPPOE, SYMMETRIC, Home
from wefttest.vm import guest

# Emulating the machines takes a quarter of an hour, for which the release check has no room.
pytestmark = [pytest.mark.story, pytest.mark.time_limit(3000),
              pytest.mark.slow if guest.host_has("wireguard") else pytest.mark.search("variants"),
              pytest.mark.kernel("wireguard"), pytest.mark.shares("homes only")]

GUIDE, NAME = "docs/guides/homes-only.md", "home.example.com"


@pytest.fixture(scope="module")
def net():
    with Internet({("hub", "beside"): Home(forwards_ports=True, mtu=PPPOE),
                   ("far",): Home(nat=SYMMETRIC)}) as made:
        yield made


@pytest.fixture(scope="module")
def hosts(net, package):
    return net.start(package)


def assert_all_works(hosts):
    for host, other in zip(hosts, hosts[1:] + hosts[:1]):
        wait_fetches(host, f"on-{host.name}", f"on-{other.name}")
    wait_verdict(hosts, "well")


def test_containers_reach_each_other(net, hosts):
    hub, beside, far = hosts
    net.point(NAME, hub)
    token = hub.type(steps.guide(GUIDE, "weftctl init")).split()[-1]
    beside.type(steps.guide(GUIDE, "weftctl join 192", TOKEN=token))
    far.type(steps.guide(GUIDE, "weftctl join HOME_NAME", HOME_NAME=NAME, TOKEN=token))
    for host in hosts:
        start_server(host, f"on-{host.name}")
    assert_all_works(hosts)


def test_new_address(net, hosts):
    hosts[0].site.change_address()
    net.point(NAME, hosts[0])
    assert_all_works(hosts)
