# SPDX-License-Identifier: Apache-2.0
"""Follows docs/guides/clients.md and routes.md. A laptop in a cafe connects to a cloud machine. It
queries Redis in one home, and fetches a file from a NAS in another. Both homes are behind NAT, and
the cloud machine and the NAS's gateway have ufw."""

import pathlib
import shutil
import subprocess

import pytest

from wefttest import NotYet, wait_until
from wefttest.journey import debian, images, steps
from wefttest.journey.hosts import NETWORKD_AND_RESOLVED, STATIC_ADDRESS, UFW, DebianHost, Lan
from wefttest.place import Space

pytestmark = [pytest.mark.story, pytest.mark.slow, pytest.mark.exclusive,
              pytest.mark.time_limit(3000), pytest.mark.kernel("wireguard")]

CLIENTS, ROUTES = "docs/guides/clients.md", "docs/guides/routes.md"
NAS = "192.168.1.5"
MACHINES = {
    "cloud": ("203.0.113.10", STATIC_ADDRESS + UFW),
    "home1": ("192.168.1.11", STATIC_ADDRESS + UFW),
    "home2": ("192.168.2.11", STATIC_ADDRESS),
    "laptop": ("192.0.2.10", NETWORKD_AND_RESOLVED + "apt install wireguard-tools"),
}


def start_nas(lan):
    nas = Space("nas", f"{lan.tag}-nas", 'mount -t tmpfs "$0" /run; echo holiday >/run/photo')
    lan.plug(nas)
    nas.ip(f"addr add {NAS}/24 dev eth0\nlink set eth0 up")
    nas.popen(shutil.which("busybox"), "httpd", "-f", "-h", "/run", stdout=subprocess.DEVNULL)
    return nas


@pytest.fixture(scope="module")
def hosts(package):
    with Lan() as lan:
        lan.start_router()
        lan.connect_internet([MACHINES[name][0] for name in ("cloud", "home1", "laptop")])
        lan.hide("192.168.1", "198.51.100.8")
        nas = start_nas(lan)
        made = [DebianHost(lan, name, debian.root(package)) for name in MACHINES]
        steps.on_each(made, lambda host: host.set_up(*MACHINES[host.name]))
        for node in made[:3]:
            node.put(package, "weft.deb")
        steps.on_each(made[:3], steps.install)
        steps.create_cluster(made[:3])
        yield made
        nas.destroy()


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


def test_laptop_reaches_the_database_and_the_nas(hosts):
    cloud, _, home2, laptop = hosts
    images.write_image(home2.path("redis.tar"), "redis")
    home2.type("""docker load -i redis.tar
                  docker network create -d weft --ipam-driver null shop
                  docker run -d --name db --network shop --restart always redis \\
                      redis-server --protected-mode no""")
    cloud.type(steps.guide(ROUTES, "weftctl route add"))
    cloud.type(steps.guide(CLIENTS, "weftctl client add"))
    laptop.put(cloud.path("weft.conf"), "/etc/wireguard/weft.conf")
    laptop.type(steps.guide(CLIENTS, "systemctl enable"))
    assert_laptop_works(laptop)
    print(cloud.type("weftctl status --wait 120; weftctl client list; weftctl route list"))
    assert cloud.type("stat -c %a weft.conf") == "600\n"


def test_reboot_of_all(hosts):
    steps.on_each(hosts, lambda host: host.power_off())
    steps.on_each(hosts, lambda host: host.power_on())
    assert_laptop_works(hosts[3])


def test_removed_client_gets_nothing(hosts):
    cloud, _, home2, laptop = hosts
    cloud.type(steps.guide(CLIENTS, "weftctl client remove"))
    assert ask_both(laptop, address_of_db(home2)) == ""


def test_client_of_another_network_gets_nothing(hosts):
    cloud, _, home2, laptop = hosts
    file = cloud.type("weftctl client add guest --network blog")
    pathlib.Path(laptop.path("/etc/wireguard/weft.conf")).write_text(
        file.replace("AllowedIPs = ", f"AllowedIPs = {NAS}, "))
    laptop.type("systemctl restart wg-quick@weft; getent hosts guest.blog.weft")
    assert laptop.type("getent hosts db.shop.weft", check=False).stdout == ""
    assert ask_both(laptop, address_of_db(home2)) == ""
