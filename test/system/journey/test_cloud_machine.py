# SPDX-License-Identifier: Apache-2.0
"""The cloud machine of docs/tutorials/homes.md reboots, gets a new address, and is lost and
restored on `spare`. home1 is on PPPoE and joins by name. home2 is behind a carrier's NAT with the
MTU of DS-Lite, and joins by address. Nobody changes a setting."""

import pytest

from wefttest.journey import steps
from wefttest.journey.internet import TUTORIAL, Internet, start_server, wait_fetches, wait_verdict
from wefttest.lines import PPPOE, Cloud, Home
from wefttest.vm import guest

# Emulating the machines takes a quarter of an hour, for which the release check has no room.
pytestmark = [pytest.mark.story, pytest.mark.time_limit(3000),
              pytest.mark.slow if guest.host_has("wireguard") else pytest.mark.search("variants"),
              pytest.mark.kernel("wireguard"), pytest.mark.shares("cloud machine")]

NAME = "cloud.example.com"


@pytest.fixture(scope="module")
def net():
    with Internet({("cloud",): Cloud(one_to_one=True), ("home1",): Home(mtu=PPPOE),
                   ("home2",): Home(carrier="aftr", mtu4=1460),
                   ("spare",): Cloud(one_to_one=True)}) as made:
        yield made


@pytest.fixture(scope="module")
def hosts(net, package):
    return net.start(package)


def assert_all_works(cloud, home1, home2):
    wait_verdict([cloud, home1, home2], "well")
    wait_fetches(home1, "app", "db")
    wait_fetches(home2, "db", "app")
    assert "through home1" in cloud.type("weftctl route list")


def test_homes_connect(net, hosts):
    """The backup is older than both homes and the route."""
    cloud, home1, home2, _ = hosts
    net.point(NAME, cloud)
    token = cloud.type(steps.guide(TUTORIAL, "weftctl init")).split()[-1]
    cloud.type(steps.guide(TUTORIAL, "(umask 077"))
    for home, address, name in (home1, NAME, "app"), (home2, cloud.site.public, "db"):
        home.type(steps.guide(TUTORIAL, "weftctl join", CLOUD_NAME=address, TOKEN=token))
        start_server(home, name)
    cloud.type(steps.guide(TUTORIAL, "weftctl route add"))
    steps.agree(home1)
    assert_all_works(cloud, home1, home2)


def test_homes_go_on_while_it_reboots(hosts):
    cloud, home1, home2, _ = hosts
    cloud.power_off()
    wait_verdict([home1, home2], "no-public-node")
    start_server(home1, "late")
    home2.type("systemctl restart weftd")
    wait_fetches(home2, "db", "late")
    cloud.power_on()
    assert_all_works(cloud, home1, home2)


def test_new_address(net, hosts):
    cloud, home1, home2, _ = hosts
    cloud.site.change_address()
    net.point(NAME, cloud)
    print(home2.type(f"weftctl join {cloud.site.public} --wait 120"))
    assert_all_works(cloud, home1, home2)


def test_lost_and_restored(net, hosts):
    cloud, home1, home2, spare = hosts
    spare.put(cloud.path("weft-backup.tar"), "weft-backup.tar")
    cloud.power_off()
    spare.type(steps.guide(steps.MANAGERS, "tar -C / -xf"))
    wait_verdict([spare], "restored")
    net.point(NAME, spare)
    print(home2.type(f"weftctl join {NAME} --wait 120"))
    assert_all_works(spare, home1, home2)
    spare.type(steps.guide(TUTORIAL, "weftctl route remove"))


def test_no_line_has_carried_a_fragment(hosts):
    _, home1, _, _ = hosts
    home1.type("docker exec app sh -c 'seq 100000 >/etc/large'")
    assert hosts[2].type("docker exec db wget -qO- http://app/large").split()[-1] == "100000"
    assert [host.name for host in hosts if host.site.fragments()] == []
