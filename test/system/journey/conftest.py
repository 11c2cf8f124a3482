# SPDX-License-Identifier: Apache-2.0
"""The fixtures of journeys. A journey is a module: it types a guide's commands on whole machines,
and ends with a reboot, an upgrade and a purge. Its tests share the machines, and run in order."""

import os
import shutil
import subprocess

import pytest

from wefttest.install import boot, built
from wefttest.journey import debian, images, steps
from wefttest.journey.hosts import (
    DHCP_CLIENT,
    LAN,
    NETWORKD_AND_RESOLVED,
    STATIC_ADDRESS,
    UFW,
    DebianHost,
    Lan,
)
from wefttest.vm import guest

PROGRAMS = ("systemd-nspawn", "mmdebstrap", "dnsmasq", "mkfs.ext4", "busybox")
# Each host is named after the way it gets its resolv.conf.
SETUPS = {"static": STATIC_ADDRESS, "resolved": NETWORKD_AND_RESOLVED + UFW, "dhcp": DHCP_CLIENT}


def check_this_host():
    if guest.EMULATED:
        subprocess.run(["modprobe", "loop"], check=True)
    if os.geteuid() != 0 or not boot.group_parents() or not os.path.exists("/dev/loop-control"):
        pytest.skip("journeys need root, writable control groups and loop devices")
    if missing := [name for name in PROGRAMS if not shutil.which(name)]:
        pytest.skip(f"{', '.join(missing)} not installed: run "
                    "deploy/packaging/install-packages deb journey")


def find_package():
    return os.environ.get("WEFT_DEB") or built.deb()


def pytest_before_guest():
    """The guest reaches no package source, and would compile for an hour."""
    check_this_host()
    os.environ["WEFT_DEB"] = find_package()
    debian.root(os.environ["WEFT_DEB"])


@pytest.fixture(scope="session")
def package():
    check_this_host()
    return find_package()


@pytest.fixture(scope="module")
def hosts(request, package):
    """Running machines with weft.deb in root's directory, one of each of SETUPS. They share a LAN,
    except for those to which the module's PUBLIC gives an address. The module's
    `prepare`, if it has one, changes each machine before Weft arrives."""
    public = getattr(request.module, "PUBLIC", {})
    root = debian.root(package)
    with Lan() as lan:
        lan.start_router()
        if public:
            lan.connect_internet(public.values())
        image = images.write_busybox(lan.disk("busybox.tar"))
        made = [DebianHost(lan, name, root) for name in SETUPS]

        def set_up(host):
            address = public.get(host.name, f"{LAN}.{11 + made.index(host)}")
            host.set_up(address, SETUPS[host.name], image)
            host.put(package, "weft.deb")
            getattr(request.module, "prepare", bool)(host)
        steps.on_each(made, set_up)
        yield made


@pytest.fixture(scope="module")
def cluster(hosts):
    """The same machines after docs/install/linux.md. Each runs a container `web`."""
    steps.on_each(hosts, steps.install)
    steps.create_cluster(hosts)
    steps.start_servers(hosts)
    return hosts


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    """Adds the machines' journals to the report of a failure."""
    report = (yield).get_result()
    if report.failed and report.when != "teardown":
        for host in item.funcargs.get("hosts", ()):
            journal = host.run("journalctl", "--boot", "--lines=15", "--unit=weft*",
                               "--unit=docker", check=False)
            report.sections.append((f"journal of {host.name}", journal.stdout))
