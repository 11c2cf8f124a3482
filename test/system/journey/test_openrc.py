# SPDX-License-Identifier: Apache-2.0
"""One of the hosts boots with OpenRC. It gets Weft from the tarball, and then from the package."""

import subprocess

import pytest

from wefttest import SOURCE, NotYet, wait_until
from wefttest.install import person
from wefttest.install.blocks import INSTALL, UNINSTALL
from wefttest.journey import steps

pytestmark = [pytest.mark.story, pytest.mark.slow, pytest.mark.time_limit(900)]

PAGE = "docs/install/other-linux.md"
PROGRAMS = ("weftd", "weft-dns", "weft-docker", "weft-fast")


def prepare(host):
    if host.name == "static":
        host.change_to_openrc()


def running(host):
    """The oldest process of each program."""
    return {name: host.run("pgrep", "-ox", name, check=False).stdout for name in PROGRAMS}


def wait_replaced(host, before, names=PROGRAMS):
    wait_until(lambda: (now := running(host)) and all(
        now[name] not in ("", before[name]) for name in names) or NotYet(str(now)), 60, "a restart")


def wait_ended(host):
    wait_until(lambda: not any(running(host).values()), 60, "all programs to end")


def assert_all_works(hosts):
    steps.wait_all_is_well(hosts)
    steps.assert_containers_connect(hosts)
    wait_until(lambda: hosts[0].weftctl_json("status")["kernel"]["fast_path"] == "ebpf", 60, "eBPF")


def test_init_starts_all_programs(hosts, package, tmp_path):
    hosts[0].put(subprocess.check_output(
        [f"{SOURCE}/deploy/packaging/tarball/build", "--deb", package, "--out", tmp_path],
        text=True).strip(), "weft.tar.gz")
    hosts[0].type(steps.guide(PAGE, "mkdir"))
    steps.on_each(hosts[1:], steps.install)
    steps.create_cluster(hosts)
    steps.start_servers(hosts)
    assert_all_works(hosts)


def test_killed_programs_come_back(hosts):
    before = running(hosts[0])
    hosts[0].run("kill", "-9", *map(str.strip, before.values()))
    wait_replaced(hosts[0], before)
    assert_all_works(hosts)


def test_reboot(hosts):
    hosts[0].power_off()
    hosts[0].power_on()
    assert_all_works(hosts)


def test_upgrade_restarts_all_programs(hosts):
    before = running(hosts[0])
    hosts[0].type(steps.guide(PAGE, "mkdir"))
    wait_replaced(hosts[0], before)
    assert_all_works(hosts)
    hosts[0].type("rc-service weftd reload")


def test_change_to_the_package(hosts):
    hosts[0].type("/usr/local/lib/weft/uninstall")
    wait_ended(hosts[0])
    hosts[0].type(steps.guide(INSTALL, "apt install"))
    assert_all_works(hosts)


def test_purge_leaves_nothing(hosts):
    hosts[0].type(steps.guide(steps.MANAGERS, "weftctl promote", NODE=hosts[1].name))
    hosts[0].type(steps.guide(UNINSTALL, "apt purge"))
    assert person.traces(hosts[0]) == []
    wait_ended(hosts[0])


def test_client_of_etcd_starts_where_it_is_needed(hosts):
    """No etcd answers, so this shows no more than that."""
    hosts[0].type(steps.guide(INSTALL, "apt install"))
    hosts[0].type("""echo 'WEFT_STORE = "http://127.0.0.1:2379"' >>/etc/weft/weftd.conf
                     weftctl init || true
                     test -S /run/weft/weft.sock
                     pgrep -u weft-etcd -f 'weft-etcd --store http://127.0.0.1:2379$'""")
