# SPDX-License-Identifier: Apache-2.0
"""The fixtures of journeys. A journey is a module: it types a guide's commands on whole machines,
and ends with a reboot, an upgrade and a purge. Its tests share the machines, and run in order."""

import os
import shutil

import pytest

pytest.register_assert_rewrite("steps")

import archive  # noqa: E402
import boot  # noqa: E402
import built  # noqa: E402
import check  # noqa: E402
import debian  # noqa: E402
import guest  # noqa: E402
import steps  # noqa: E402
from hosts import (DHCP_CLIENT, LAN, NETWORKD_AND_RESOLVED, STATIC_ADDRESS, UFW, Host,  # noqa: E402
                   Lan)

PROGRAMS = ("systemd-nspawn", "mmdebstrap", "dnsmasq", "mkfs.ext4", "busybox")
# Each host is named after the way it gets its resolv.conf.
SETUPS = {"static": STATIC_ADDRESS, "resolved": NETWORKD_AND_RESOLVED + UFW, "dhcp": DHCP_CLIENT}


def skip_all(reason):
    pytest.exit(reason, check.SKIP)


def check_this_host():
    if os.geteuid() != 0 or not boot.group_parents() or not os.path.exists("/dev/loop-control"):
        skip_all("journeys need root, writable control groups and loop devices")
    if missing := [name for name in PROGRAMS if not shutil.which(name)]:
        skip_all(f"{', '.join(missing)} not installed: run deploy/install-packages deb journey")


def find_package():
    return os.environ.get("WEFT_DEB") or built.deb()


@pytest.hookimpl(tryfirst=True)
def pytest_runtestloop(session):
    """Starts pytest again in a guest kernel if a chosen test needs what this kernel lacks."""
    features = {mark.args[0] for item in session.items for mark in item.iter_markers("kernel")}
    if guest.EMULATED or session.config.option.collectonly or all(map(guest.host_has, features)):
        return
    check_this_host()
    # The guest reaches no package source, and would compile for an hour.
    os.environ["WEFT_DEB"] = find_package()
    debian.root(os.environ["WEFT_DEB"])
    try:
        code = guest.run(["sh", "-c", 'modprobe loop && exec pytest "$@"', "sh",
                          *session.config.invocation_params.args])
    except check.Skip as reason:
        skip_all(str(reason))
    pytest.exit("the tests above ran in a guest kernel", code)


@pytest.fixture(scope="session")
def package():
    check_this_host()
    return find_package()


@pytest.fixture(scope="module")
def hosts(request, package):
    """Running machines with weft.deb in root's directory: all of SETUPS, or those that the module
    names in HOSTS."""
    root = debian.root(package)
    with Lan() as lan:
        lan.start_router()
        image = lan.disk("busybox.tar")
        archive.write_image(image, "docker.io/library/busybox:latest",
                            {"/bin/busybox": shutil.which("busybox")},
                            {f"/bin/{name}": "busybox" for name in ("httpd", "sh", "wget")})
        made = [Host(lan, name, root) for name in getattr(request.module, "HOSTS", SETUPS)]

        def set_up(host):
            host.set_up(f"{LAN}.{11 + made.index(host)}", SETUPS[host.name], image)
            host.put(package, "weft.deb")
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
