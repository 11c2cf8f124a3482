# SPDX-License-Identifier: Apache-2.0
"""After a power cut, one host boots long before the others, or before its DHCP server. Docker and
podman try only once to start a container at boot, and nobody is there to type a command."""

import json
import time

import pytest

from wefttest import NotYet, names, wait_until
from wefttest.addresses import reach
from wefttest.journey import steps
from wefttest.journey.hosts import LAN

pytestmark = [pytest.mark.story, pytest.mark.slow, pytest.mark.time_limit(900)]

DHCP_LATE_S = 120
DHCP_RETRY_S = 65  # the longest pause between a client's requests (RFC 2131 section 4.1)
NO_DHCP = """table ip no_dhcp {
    chain input {
        type filter hook input priority filter
        udp dport 67 drop
    }
}"""


@pytest.fixture(scope="module")
def servers(cluster):
    """Each host runs `web` in Docker and `files` in podman."""
    steps.on_each(cluster, lambda host: host.type("""
        systemctl enable podman-restart
        podman run -d --name files --network weft --restart always busybox httpd -f -h /etc
        """))
    # With ARP, dhcpcd falls back to an address in 169.254.0.0/16, as it does by default.
    cluster[2].type("sed -i /^noarp/d /etc/dhcpcd.conf")
    return cluster


def containers_of(host):
    return [steps.Container(host, "web"), steps.Container(host, "files", runtime="podman")]


def boot_alone(hosts, first):
    steps.wait_all_is_well(hosts)
    old_address = containers_of(first)[1].address
    for host in hosts:
        host.type("sync")
    for host in hosts:
        host.lose_power()
    first.power_on()
    print(first.run("systemd-analyze", "blame"))
    web, files = containers_of(first)
    assert files.address == old_address, "podman says who is asking, even at boot"
    names.wait_answer(web, "files", [files.address])
    reach(web, files)
    assert first.run("systemctl", "--failed", "--no-legend") == ""


def assert_others_find_it(hosts, first):
    """The containers that have run since the boot, not new ones, reach those of the other hosts."""
    early = containers_of(first)
    steps.on_each([host for host in hosts if host is not first], lambda host: host.power_on())
    steps.wait_all_is_well(hosts)
    everyone = [container for host in hosts for container in containers_of(host)]
    assert len({container.address for container in everyone}) == len(everyone)
    for container in everyone:
        names.wait_answer(container, "web", sorted(web.address for web in everyone[::2]))
        for own in early:
            reach(own, container)


@pytest.mark.parametrize("number", [0, 1], ids=["leader", "member"])
def test_host_boots_alone(servers, number):
    boot_alone(servers, servers[number])
    assert_others_find_it(servers, servers[number])


@pytest.mark.parametrize("role", ["member", "leader"])
def test_dhcp_answers_two_minutes_late(servers, role):
    first, router = servers[2], servers[2].cable.lan
    if role == "leader":
        servers[0].type(f"weftctl promote {first.name}; weftctl leader move {first.name}")
    router.nft(NO_DHCP)
    boot_alone(servers, first)
    answers_at = time.monotonic() + DHCP_LATE_S

    def stays_without_address():
        status = first.run("weftctl", "status", "-o", "json", check=False).stdout
        assert json.loads(status)["code"] == "no-underlay", status
        return time.monotonic() >= answers_at or NotYet("the router is still booting")
    wait_until(stays_without_address, 2 * DHCP_LATE_S, "the DHCP server")
    assert "169.254." in first.run("ip", "-4", "addr", "show", "eth0")
    print(first.type("weftctl status", check=False).stdout)
    router.nft("delete table ip no_dhcp")
    wait_until(lambda: LAN in first.run("ip", "-4", "addr", "show", "eth0"), 2 * DHCP_RETRY_S,
               "a lease")
    assert_others_find_it(servers, first)
