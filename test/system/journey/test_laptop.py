# SPDX-License-Identifier: Apache-2.0
"""Follows docs/tutorials/homes.md. A laptop in a cafe connects to a cloud machine. It
queries Redis in one home, and fetches a file from a NAS in another. Both homes are behind NAT, and
the cloud machine and the NAS's gateway have ufw. Nobody changes a setting, and the router between
them captures from before the installation."""

import pathlib
import shutil
import subprocess

import pytest

from wefttest import NotYet, wait_until
from wefttest.journey import debian, images, steps
from wefttest.journey.hosts import NETWORKD_AND_RESOLVED, STATIC_ADDRESS, UFW, DebianHost, Lan
from wefttest.layout import RANGE
from wefttest.place import Space
from wefttest.vm import encrypted, guest

# The machines fill the memory of a guest, so they share it with no other test.
# Emulating them takes half an hour, for which the release check has no room.
pytestmark = [pytest.mark.story, pytest.mark.time_limit(3000),
              pytest.mark.slow if guest.host_has("wireguard") else pytest.mark.search("variants"),
              pytest.mark.kernel("wireguard"), pytest.mark.shares("laptop")]

CLOUD, CLOUD_NAME, NAS = "203.0.113.10", "cloud.example.com", "192.168.1.5"
MACHINES = {
    "cloud": (CLOUD, STATIC_ADDRESS + UFW),
    "home1": ("192.168.1.11", STATIC_ADDRESS + UFW),
    "home2": ("192.168.2.11", STATIC_ADDRESS),
    "laptop": ("192.0.2.10", NETWORKD_AND_RESOLVED + "apt install wireguard-tools"),
}


def tutorial(first_words, **blanks):
    return steps.guide("docs/tutorials/homes.md", first_words, **blanks)


def start_nas(lan):
    nas = Space("nas", f"{lan.tag}-nas", 'mount -t tmpfs "$0" /run; echo holiday >/run/photo')
    lan.plug(nas)
    nas.ip(f"addr add {NAS}/24 dev eth0\nlink set eth0 up")
    nas.popen(shutil.which("busybox"), "httpd", "-f", "-h", "/run", stdout=subprocess.DEVNULL)
    return nas


@pytest.fixture(scope="module")
def lan():
    with Lan() as made:
        made.start_router()
        made.connect_internet([MACHINES[name][0] for name in ("cloud", "home1", "laptop")])
        made.hide("192.168.1", "198.51.100.8")
        nas = start_nas(made)
        yield made
        nas.destroy()


@pytest.fixture(scope="module")
def readable(lan):
    """The NAS has no Weft, so its own LAN carries its packets in the clear."""
    match = f"{encrypted.VXLAN} or (ip and net {RANGE} and not host {NAS})"
    with encrypted.Tcpdump(lan.lan, match, card="lan") as tcpdump:
        yield tcpdump


@pytest.fixture(scope="module")
def hosts(package, lan, readable):
    made = [DebianHost(lan, name, debian.root(package)) for name in MACHINES]
    steps.on_each(made, lambda host: host.set_up(*MACHINES[host.name]))
    for host in made[1:]:
        host.type(f"echo {CLOUD} {CLOUD_NAME} >>/etc/hosts")
    for node in made[:3]:
        node.put(package, "weft.deb")
    steps.on_each(made[:3], steps.install)
    token = made[0].type(tutorial("weftctl init")).split()[-1]
    for home in made[1:3]:
        print(home.type(tutorial("weftctl join", CLOUD_NAME=CLOUD_NAME, TOKEN=token)))
    return made


def ask(laptop, host, port, request):
    return laptop.run("timeout", "15", "bash", "-c",
                      f"exec 3<>/dev/tcp/{host}/{port}; printf '{request}' >&3; cat <&3",
                      check=False).stdout


def ask_both(laptop, db):
    return (ask(laptop, db, 6379, r"PING\r\nQUIT\r\n") +
            ask(laptop, NAS, 80, r"GET /photo HTTP/1.0\r\n\r\n"))


def assert_laptop_works(laptop):
    def has_both():
        said = ask_both(laptop, "db")
        return ("PONG" in said and "holiday" in said) or NotYet(said)
    wait_until(has_both, steps.WAIT_S, "the database and the NAS")
    laptop.type("getent hosts db.shop.weft router.lan")


def address_of_db(home2):
    found, = home2.json("docker", "inspect", "db")
    return found["NetworkSettings"]["Networks"]["shop"]["IPAddress"]


def test_one_home_queries_the_database_in_the_other(hosts):
    _, home1, home2, _ = hosts
    for home in (home1, home2):
        images.write_image(home.path("redis.tar"), "redis")
        home.type("docker load -i redis.tar")
        home.type(tutorial("docker network create"))
    home2.type(tutorial("docker run -d"))
    wait_until(lambda: "PONG" in home1.type(tutorial("docker run --rm"), check=False).stdout,
               steps.WAIT_S, "the database")


def test_laptop_reaches_the_database_and_the_nas(hosts):
    cloud, home1, _, laptop = hosts
    cloud.type(tutorial("weftctl route add"))
    steps.agree(home1)
    cloud.type(tutorial("weftctl client add", CLOUD_NAME=CLOUD_NAME))
    laptop.put(cloud.path("weft.conf"), "/etc/wireguard/weft.conf")
    laptop.type(tutorial("systemctl enable"))
    assert_laptop_works(laptop)
    print(cloud.type("weftctl status --wait 120\n" + tutorial("weftctl client list")))
    assert cloud.type("stat -c %a weft.conf") == "600\n"


def test_reboot_of_all(hosts):
    steps.on_each(hosts, lambda host: host.power_off())
    steps.on_each(hosts, lambda host: host.power_on())
    assert_laptop_works(hosts[3])


def test_removed_client_gets_nothing(hosts):
    cloud, _, home2, laptop = hosts
    cloud.type(tutorial("weftctl client remove"))
    assert ask_both(laptop, address_of_db(home2)) == ""


def test_client_of_another_network_gets_nothing(hosts):
    cloud, _, home2, laptop = hosts
    file = cloud.type("weftctl client add guest --network blog")
    pathlib.Path(laptop.path("/etc/wireguard/weft.conf")).write_text(
        file.replace("AllowedIPs = ", f"AllowedIPs = {NAS}, "))
    laptop.type("systemctl restart wg-quick@weft; getent hosts guest.blog.weft")
    assert laptop.type("getent hosts db.shop.weft", check=False).stdout == ""
    assert ask_both(laptop, address_of_db(home2)) == ""


def test_clean_up(hosts):
    cloud, home1, home2, laptop = hosts
    cloud.type(tutorial("weftctl route remove"))
    laptop.type(tutorial("systemctl disable"))
    home2.type(tutorial("docker rm"))
    for node in (home1, home2, cloud):
        node.type(tutorial("apt purge"))
        assert "weft" not in node.type("docker network ls")


def test_router_has_seen_nothing_readable(readable):
    readable.assert_empty()
