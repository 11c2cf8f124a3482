# SPDX-License-Identifier: Apache-2.0
"""Follows docs/guides/encryption.md on two Docker hosts, one of which has ufw."""

import pytest

from wefttest.install.blocks import ENCRYPTION
from wefttest.journey import steps

pytestmark = [pytest.mark.story, pytest.mark.slow, pytest.mark.exclusive,
              pytest.mark.time_limit(3000), pytest.mark.kernel("wireguard")]

HOSTS = ("static", "resolved")


@pytest.fixture(scope="module")
def encrypted(cluster):
    cluster[0].type(steps.guide(ENCRYPTION, "weftctl set encrypt"))
    return cluster


def assert_routes_use_wireguard(hosts):
    for host, peer in (hosts, hosts[::-1]):
        route, = host.json("ip", "-j", "route", "get", steps.Container(peer, "web").address)
        assert route["dev"] == "weft-wg"


def test_containers_reach_each_other(encrypted):
    steps.assert_containers_connect(encrypted)
    assert_routes_use_wireguard(encrypted)


def test_reboot(encrypted):
    steps.reboot(encrypted)
    assert_routes_use_wireguard(encrypted)


def test_upgrade(encrypted):
    steps.upgrade(encrypted)
    assert_routes_use_wireguard(encrypted)


def test_purge(encrypted):
    steps.purge(encrypted)
