# SPDX-License-Identifier: Apache-2.0
"""Follows docs/guides/existing-application.md with a Compose file that, like mailcow's, has a
subnet, a fixed address and IPv6. Its nginx looks the backend up only once. A second file, like
Gitea's, has a network of its own, and gets a port of another node."""

import json
import pathlib

import pytest

from wefttest import SOURCE, NotYet, wait_until
from wefttest.install.blocks import file_of
from wefttest.journey import images, steps
from wefttest.runtimes.plugins import fetch

pytestmark = [pytest.mark.story, pytest.mark.slow, pytest.mark.time_limit(900)]

PAGE, TUTORIAL = "docs/guides/existing-application.md", "docs/tutorials/public.md"
FIXED = "172.30.0.200"
NETWORK = {"enable_ipv6": True,
           "ipam": {"config": [{"subnet": "172.30.0.0/24"}, {"subnet": "fd00:30::/64"}]}}
NGINX = """daemon off; events {}
           http { server { listen 80; listen [::]:80; location / { proxy_pass http://app; } } }"""

# The shape of the file in Gitea's manual. A page comes only if `server` reaches `db` by name.
GITEA = """
networks:
  gitea:
    external: false
services:
  server:
    image: busybox
    command: [sh, -c, "until wget db/hostname; do :; done; httpd -f -p 3000"]
    container_name: gitea
    stop_grace_period: 0s
    networks:
      - gitea
    ports:
      - "3000:3000"
    depends_on:
      - db
  db:
    image: busybox
    command: httpd -f -h /etc
    hostname: db
    stop_grace_period: 0s
    networks:
      - gitea
"""


def write_application(host, network=NETWORK, address=FIXED):
    usual = {"restart": "always", "stop_grace_period": "0s"}
    host.write("mail/nginx.conf", NGINX)
    host.write("mail/compose.yaml", json.dumps({"networks": {"default": network}, "services": {
        "app": usual | {"image": "busybox", "command": "httpd -f -h /etc", "hostname": "app",
                        "networks": {"default": {"ipv4_address": address} if address else {}}},
        "web": usual | {"image": "nginx", "command": "nginx -c /conf", "ports": ["8080:80"],
                        "volumes": ["./nginx.conf:/conf"], "depends_on": ["app"]}}}))


def apply(host, override, check=True):
    host.type(f"cd mail; {steps.guide(PAGE, 'docker compose down')}")
    host.write("mail/compose.override.yaml", override)
    return host.type(f"cd mail; {steps.guide(PAGE, 'docker compose up')}", check=check)


def wait_visited(host):
    for address in (steps.address_of(host), f"[{steps.ADDRESS6}]"):
        wait_until(lambda address=address: (page := fetch(host.cable.lan, address, 8080)) == "app"
                   or NotYet(page), 60, f"a page from {address}")


@pytest.fixture(scope="module")
def home(cluster, tmp_path_factory):
    """The application's host. Its `web` is the only one."""
    host, image = cluster[0], tmp_path_factory.mktemp("images") / "nginx"
    steps.on_each(cluster, lambda each: each.type("docker rm -f web"))
    images.write_image(image, "nginx")
    steps.load(host, image)
    steps.add_ipv6(host)
    write_application(host)
    apply(host, "{}")
    wait_visited(host)
    return host


def test_one_added_network_changes_nothing_else(cluster, home):
    def seen_by_docker():
        return home.type("docker port mail-web-1; docker exec mail-app-1 busybox hostname -i")
    before = seen_by_docker()
    home.write("mail/compose.override.yaml", file_of(PAGE, "services:"))
    home.type(f"cd mail; {steps.guide(PAGE, 'docker compose up')}")
    wait_visited(home)
    assert seen_by_docker() == before and FIXED in before
    check = steps.guide(PAGE, "docker network create").strip()
    assert cluster[1].type(f"{check}/hostname").endswith("\napp\n")


def test_neighbour_on_both_networks_keeps_its_ipv6_address(home):
    """Weft knows the name `web` by now, because the other host has found it."""
    web, = home.json("docker", "inspect", "mail-web-1")
    address = web["NetworkSettings"]["Networks"]["mail_default"]["GlobalIPv6Address"]
    said = home.type("""docker run --rm --network container:mail-web-1 busybox \
                            busybox nslookup -type=aaaa web.""", check=False).stdout
    assert address and address in said.split()


def test_weft_gets_the_ports_from_an_internal_bridge(home):
    apply(home, file_of(PAGE, "networks:\n  default: {internal"))
    wait_visited(home)
    assert "8080:80/tcp" in home.type("weftctl names")
    assert FIXED in home.type("docker exec mail-app-1 busybox hostname -i")


@pytest.mark.parametrize("network, address", [
    ({"enable_ipv6": True}, None), ({"ipam": {"config": [{"subnet": "172.30.0.0/24"}]}}, None),
    ({}, FIXED)], ids=["enable_ipv6", "subnet", "ipv4_address"])
def test_guide_quotes_dockers_refusal(home, network, address):
    write_application(home, network, address)
    said = apply(home, file_of(PAGE, "networks:\n  default: {driver"), check=False).stderr
    quoted = [line.split("`")[1] for line in pathlib.Path(SOURCE, PAGE).read_text().splitlines()
              if line.startswith("| `") and line.count("|") == 4]
    assert any(message in said for message in quoted), said


def test_on_weft_alone_nginx_survives_a_restart_and_a_recreation(home):
    write_application(home, {}, None)
    apply(home, file_of(PAGE, "networks:\n  default: {driver"))
    wait_visited(home)
    for words in ("restart app", "up -d --force-recreate --no-deps app"):
        home.type(f"cd mail; docker compose {words}")
        wait_visited(home)


def test_undo(home):
    home.type("cd mail; docker compose down; rm compose.override.yaml")
    write_application(home)
    home.type("cd mail; docker compose up -d")
    wait_visited(home)
    assert "mail" not in home.type("weftctl names")


def wait_gitea(host, port):
    wait_until(lambda: fetch(host.cable.lan, steps.address_of(host), port) == "db", 60,
               f"a page from port {port} of {host.name}")


def test_one_network_is_added_to_a_file_with_its_own(cluster, home):
    override = file_of(PAGE, "services:").replace("default, ", "").replace("web", "server")
    home.write("git/docker-compose.yml", GITEA)
    home.write("git/compose.override.yaml", override)
    home.type(f"cd git; {steps.guide(PAGE, 'docker compose up')}")
    wait_gitea(home, 3000)
    visit = steps.guide(PAGE, "docker network create").splitlines()[1]
    assert cluster[1].type(visit.replace("//web", "//server:3000/hostname")) == "db\n"


@pytest.mark.parametrize("page", [PAGE, TUTORIAL], ids=["guide", "tutorial"])
def test_file_with_its_own_network_gets_a_port_of_another_node(cluster, home, page):
    """The tutorial leaves it to its reader to fill in the names and the port."""
    front = cluster[1]
    home.type(f"cd git; {steps.guide(PAGE, 'docker compose down')}")
    home.write("git/compose.override.yaml", file_of(page, "networks:\n  default: {driver"))
    home.type(f"cd git; {steps.guide(PAGE, 'docker compose up')}")
    publish = steps.guide(page, "weftctl publish 80").replace("cloud", front.name)
    publish = publish.replace("80,443 web", "80:3000 server").replace("site", "git_gitea")
    if "must agree" in home.type(f"{publish.strip()} 2>&1"):
        steps.agree(front)
    wait_gitea(front, 80)
    wait_gitea(home, 3000)
    steps.wait_all_is_well(cluster)
    home.type("weftctl publish remove 80")
