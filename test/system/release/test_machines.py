# SPDX-License-Identifier: Apache-2.0
"""Three machines without a compiler install a release from a web server, upgrade to a later one,
and go back. install.sh gives each a different kind of package.

All three run Debian 13, because the tests have no other distribution. One claims in /etc/os-release
to be Rocky Linux and has the real rpm; another claims to be Arch Linux.
"""

import shutil

import pytest

from wefttest import traffic
from wefttest.install import person, rehearsal
from wefttest.install.blocks import INSTALL
from wefttest.install.rehearsal import LATER, THIS
from wefttest.journey import debian, steps
from wefttest.journey.hosts import LAN, STATIC_ADDRESS, DebianHost, Lan
from wefttest.journey.images import write_busybox
from wefttest.kube.kubernetes import OUTSIDE

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(3000)]

OTHER = "docs/install/other-linux.md"
# The database of Debian's rpm is empty, so it has to be told that there is a shell.
SETUPS = {"deb": "", "tarball": "echo ID=arch >/etc/os-release", "rpm": """
apt install rpm
printf 'ID=rocky\nID_LIKE="rhel centos fedora"\n' >/etc/os-release
printf '%s\n' Name:sh Version:1 Release:1 Summary:sh License:none Provides:/bin/sh \
    %description %files >sh.spec
rpmbuild -bb sh.spec && rpm -i rpmbuild/RPMS/*/*.rpm
"""}


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    return tmp_path_factory.mktemp("site")


@pytest.fixture(scope="module")
def hosts(site):
    published = rehearsal.releases()
    root = debian.root(published / f"weft-{THIS}/weft_{THIS}_amd64.deb")
    with Lan() as lan:
        lan.start_router()
        lan.lan.ip(f"addr add {OUTSIDE}/32 dev lan")
        rehearsal.serve(lan.lan, published, site)
        rehearsal.make_latest(site, published / f"weft-{THIS}")
        image = write_busybox(lan.disk("busybox.tar"))
        made = [DebianHost(lan, name, root) for name in SETUPS]
        steps.on_each(made, lambda host: host.set_up(
            f"{LAN}.{11 + made.index(host)}",
            f"{STATIC_ADDRESS}apt install curl\n{SETUPS[host.name]}", image))
        yield made


def install(host, version):
    host.type(steps.guide(INSTALL, "curl -fsSL URL", URL=rehearsal.url(version)))


@pytest.mark.parametrize("mirror, words", [("tampered", "checksum"), (rehearsal.WEB, "fetch")])
def test_bad_download_installs_nothing(hosts, mirror, words):
    for host in hosts:
        shutil.copytree(rehearsal.releases() / f"weft-{THIS}", host.path("tampered"))
        done = host.type(f"""for file in tampered/*; do echo >>$file; done
                             sh tampered/install.sh {mirror}""", check=False)
        shutil.rmtree(host.path("tampered"))
        assert done.returncode == 1 and words in done.stderr
        assert person.traces(host) == []


def test_apt_installs_from_the_repository(hosts):
    hosts[0].type(steps.guide(INSTALL, "curl -fsSL -o", URL=rehearsal.url(THIS)))
    assert THIS in hosts[0].type("weftctl --version")
    hosts[0].type("apt purge weft; rm /etc/apt/sources.list.d/weft.sources")


def test_each_machine_gets_its_kind_of_package(hosts):
    proofs = "dpkg --status weft", "test -x /usr/local/sbin/weftd", "rpm --verify weft"
    for host, proof in zip(hosts, proofs):
        assert host.type("command -v cc gcc clang || true") == ""
        install(host, THIS)
        host.type(proof)


def test_containers_connect(hosts):
    steps.create_cluster(hosts)
    steps.start_servers(hosts)
    steps.assert_containers_connect(hosts)


@pytest.mark.parametrize("version", [LATER, THIS], ids=["upgrade", "rollback"])
def test_rolling_change_loses_no_packet(hosts, version):
    first, second, third = (steps.Container(host, "web") for host in hosts)
    with traffic.Stream(first, second) as one, traffic.Stream(second, third) as other:
        for host in hosts:
            install(host, version)
            steps.wait_all_is_well(hosts)
            assert host.run("weftctl", "version").count(version) == 2, "weftctl's and the agent's"
            steps.assert_containers_connect(hosts)
        one.assert_no_loss()
        other.assert_no_loss()


@pytest.mark.parametrize("name, old, new, words", [
    ("InRelease", b"Label: Weft", b"Label: Theft", "signature"),
    ("Packages", b"Section: net", b"Section: web", "Hash Sum mismatch"),
    (f"weft_{LATER}_amd64.deb", b"100644", b"100666", "Hash Sum mismatch")],
    ids=["InRelease", "Packages", "deb"])
def test_apt_refuses_a_changed_file(hosts, site, name, old, new, words):
    changed = rehearsal.make_latest(site, rehearsal.releases() / f"weft-{LATER}") / name
    changed.write_bytes(changed.read_bytes().replace(old, new))
    done = hosts[0].type("apt update --error-on=any; apt upgrade", check=False)
    assert done.returncode and words in done.stdout + done.stderr
    assert THIS in hosts[0].type("weftctl --version")


def test_apt_upgrade_brings_the_later_release(hosts, site):
    rehearsal.make_latest(site, rehearsal.releases() / f"weft-{LATER}")
    hosts[0].type("apt update && apt upgrade")
    steps.wait_all_is_well(hosts)
    assert hosts[0].run("weftctl", "version").count(LATER) == 2


def test_reboot(hosts):
    steps.reboot(hosts)


def test_rpm_is_removed_without_a_trace(hosts):
    hosts[2].type(steps.guide(OTHER, "/usr/lib/weft/deactivate"))
    assert person.traces(hosts[2]) == []
    hosts[2].type("test ! -e /usr/lib/weft")
    steps.wait_all_is_well(hosts[:2])


def test_rpm_is_installed_by_hand(hosts):
    hosts[2].put(rehearsal.releases() / f"weft-{THIS}/weft-{THIS}-1.x86_64.rpm", "weft.rpm")
    assert "weftctl join" in hosts[2].type(steps.guide(OTHER, "rpm -U"))
