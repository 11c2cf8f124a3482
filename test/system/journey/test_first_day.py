# SPDX-License-Identifier: Apache-2.0
"""Follows docs/install/linux.md and tutorials/docker.md on three Docker hosts."""

import json
import re

import pytest

from wefttest import names, step, wait_until
from wefttest.journey import steps
from wefttest.journey.hosts import ROUTER

pytestmark = [pytest.mark.story, pytest.mark.ci, pytest.mark.time_limit(900)]


def test_new_machine_says_init_or_join(hosts):
    steps.install(hosts[1])
    for verb in ("status", "doctor"):
        assert "weftctl init" in hosts[1].type(f"! weftctl {verb} 2>&1")
    hosts[1].type("weftctl init")  # by mistake, so `join` will have to replace this cluster


def test_containers_reach_each_other(cluster):
    steps.assert_containers_connect(cluster)


def resident_kib(smaps):
    """The memory of several processes, in which a library that they share counts once."""
    own, shared = 0, {}
    for offset, path, resident, anonymous in re.findall(
            r"^\w+-\w+ \S+ (\w+) \S+ \d+ *(\S*).*?^Rss: +(\d+).*?^Anonymous: +(\d+)", smaps,
            re.MULTILINE | re.DOTALL):
        from_file = int(resident) - int(anonymous) if path.startswith("/usr/") else 0
        shared[path, offset] = max(shared.get((path, offset), 0), from_file)
        own += int(resident) - from_file
    return own + sum(shared.values())


def test_ebpf_runs_and_all_of_weft_takes_13_mib(cluster):
    """The cache of the eBPF programs, 6 MiB in the kernel, comes on top."""
    host = cluster[0]
    assert json.loads(host.type("weftctl status -o json"))["kernel"]["fast_path"] == "ebpf"
    kib = resident_kib(host.type("for pid in $(pgrep '^weft'); do cat /proc/$pid/smaps; done"))
    step(f"{kib} KiB are resident")
    assert 4 << 10 < kib <= 13 << 10


def test_host_with_resolved_knows_the_names(cluster):
    address = steps.Container(cluster[0], "web").address
    assert address in cluster[1].type("getent ahostsv4 web.weft")
    assert "web.weft" in cluster[1].type(f"getent hosts {address}")


def test_containers_resolve_outside_names(cluster):
    for host in cluster:
        assert names.ask(steps.Container(host, "web"), "router.lan") == [ROUTER]


def test_network_survives_a_prune(cluster):
    cluster[0].type("docker stop -t0 web; docker system prune -f\n" +
                    steps.guide(steps.TUTORIAL, "docker run -d"))


def follow_doctor(host, level):
    findings = json.loads(host.type("weftctl doctor -o json", check=False).stdout)["findings"]
    found, = [found for found in findings if found["check"] == "runtimes"]
    assert found["level"] == level
    host.type(found["command"])


def wait_network(host):
    wait_until(lambda: host.run("docker", "network", "inspect", "-f", "{{.Driver}}", "weft",
                                check=False).stdout == "weft\n", 60, "Docker's network")


def test_doctor_names_the_command_after_podmans_prune(cluster):
    cluster[0].type("podman system prune -f")
    follow_doctor(cluster[0], "note")


def test_doctor_rejects_a_bridge_of_the_same_name(cluster):
    host = cluster[0]
    host.type("podman network rm weft; podman network create weft")
    follow_doctor(host, "fault")
    host.type("""docker rm -f web; systemctl stop weftd; docker network rm weft
                 docker network create weft; systemctl start weftd""")
    follow_doctor(host, "fault")
    wait_network(host)
    steps.start_servers([host])


def test_docker_that_is_installed_later_gets_the_network(cluster):
    """This leaves the host as it would be without Docker, apart from the programs and images."""
    host = cluster[0]
    host.type("""docker rm -f web; systemctl stop docker.socket docker weft-docker weftd
                 rm -r /var/lib/docker/network /var/lib/weft-docker
                 systemctl start weftd; systemctl start docker""")
    wait_network(host)
    steps.start_servers([host])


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
    """Another DNS server has port 53, as Pi-hole would."""
    cluster[0].type("apt install dnsmasq")
    steps.reboot(cluster)


def test_power_cut(cluster):
    cluster[0].type("sync; echo lost >unsynced")
    for host in cluster:
        host.lose_power()
    steps.power_on(cluster)
    assert cluster[0].type("cat unsynced", check=False).stdout == "", "the disk had time to write"


def test_reboots_leave_no_notes_behind(cluster):
    for host in cluster:
        networks = host.type("docker network ls --quiet").split()
        assert set(host.type("ls /var/lib/weft-docker").split()) <= set(networks)


def test_upgrade(cluster):
    steps.upgrade(cluster)


def test_only_manager_returns_after_a_purge(cluster):
    """The purge keeps the ledger, and advises installing the package again."""
    host = cluster[0]
    host.type("docker rm -f web\n" + steps.guide(steps.UNINSTALL, "apt purge"))
    steps.install(host)
    wait_network(host)
    steps.wait_all_is_well(cluster)


def test_purge(cluster):
    steps.purge(cluster)
