# SPDX-License-Identifier: Apache-2.0
"""Follows docs/install/linux.md on three Docker hosts, with the default settings."""

import json

import pytest

from wefttest.journey import steps

pytestmark = [pytest.mark.story, pytest.mark.ci, pytest.mark.exclusive, pytest.mark.time_limit(900)]


def test_containers_reach_each_other(cluster):
    steps.assert_containers_connect(cluster)


def test_doctor_finds_no_fault(cluster):
    for host in cluster:
        host.type("weftctl doctor")


def test_doctor_says_why_the_agent_did_not_start(cluster):
    host = cluster[-1]
    host.type("systemctl stop weftd; chown root /run/weft; touch /run/weft/stray-file")
    # Doctor asks after a failed attempt to start, and then in the middle of one.
    for start in ("! systemctl start weftd", "systemctl restart --no-block weftd"):
        report = json.loads(host.type(f"{start}; weftctl doctor -o json", check=False).stdout)
        assert any("stray-file" in (finding.get("quote") or "") for finding in report["findings"])
    host.type("rm /run/weft/stray-file")
    steps.wait_all_is_well(cluster)


def test_reboot_beside_dnsmasq(cluster):
    """The package has a drop-in for dnsmasq, which makes /run/weft before the agent does."""
    cluster[0].type("apt install dnsmasq")
    steps.reboot(cluster)


def test_power_cut(cluster):
    cluster[0].type("sync; echo lost >unsynced")
    for host in cluster:
        host.lose_power()
    steps.power_on(cluster)
    assert cluster[0].type("cat unsynced", check=False).stdout == "", "the disk had time to write"


def test_upgrade(cluster):
    steps.upgrade(cluster)


def test_purge(cluster):
    steps.purge(cluster)
