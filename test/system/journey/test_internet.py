# SPDX-License-Identifier: Apache-2.0
"""Follows docs/install/linux.md on two public machines, one of which has ufw, and on one in a home.
Nobody changes a setting, and the router between them captures from before the installation."""

import pytest

from wefttest.journey import steps
from wefttest.layout import RANGE
from wefttest.vm import encrypted

pytestmark = [pytest.mark.story, pytest.mark.search("variants"), pytest.mark.time_limit(3000),
              pytest.mark.kernel("wireguard"), pytest.mark.shares("internet")]

PUBLIC = {"static": "203.0.113.10", "resolved": "192.0.2.10"}


def capture(hosts, match):
    return encrypted.Tcpdump(hosts[0].cable.lan, match, card="lan")


@pytest.fixture(scope="module", autouse=True)
def readable(hosts):
    with capture(hosts, f"{encrypted.VXLAN} or (ip and net {RANGE})") as tcpdump:
        yield tcpdump


def test_containers_reach_each_other(cluster):
    with capture(cluster, "udp port 6786") as wireguard:
        steps.assert_containers_connect(cluster)
        wireguard.assert_sees("WireGuard")


def test_reboot(cluster):
    steps.reboot(cluster)


def test_upgrade(cluster):
    steps.upgrade(cluster)


def test_purge(cluster):
    steps.purge(cluster)


def test_router_has_seen_nothing_readable(readable):
    readable.assert_empty()
