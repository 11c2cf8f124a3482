# SPDX-License-Identifier: Apache-2.0
"""Follows docs/guides/reverse-proxy.md with the real Caddy, Traefik, nginx and HAProxy. No
certificate authority can be reached, so Caddy signs for itself."""

import pytest

from wefttest import NotYet, wait_until
from wefttest.install.blocks import file_of
from wefttest.journey import images, steps

pytestmark = [pytest.mark.story, pytest.mark.slow, pytest.mark.time_limit(900)]

PAGE = "docs/guides/reverse-proxy.md"


@pytest.fixture(scope="module")
def front(cluster, tmp_path_factory):
    """The proxy's host, whose LAN has IPv6. It has ufw, which lets no visitor in by itself."""
    host = cluster[1]
    for name in ("caddy", "traefik"):
        steps.load(host, images.write_proxy(tmp_path_factory.mktemp("images") / name, name))
    host.type("apt install curl")
    steps.add_ipv6(host)
    cluster[0].type(steps.guide(PAGE, "docker run -d --name blog"))
    return host


def wait_served(front, name, port=80, addresses=None):
    for address in addresses or [steps.address_of(front)]:
        url = f"http{'s' * (port == 443)}://{name}.example.com/hostname"
        wait_until(lambda address=address, url=url: (page := front.cable.lan.run(
            "curl", "-sSk", "-m5", "--connect-to", f"::{address}:", url,
            check=False)).stdout == f"{name}\n" or NotYet(str(page)), 60, f"{url} at {address}")


def test_caddy_serves_another_host(front):
    front.write("Caddyfile", "{\nlocal_certs\n}\n" + file_of(PAGE, "blog.example.com {"))
    front.type(steps.guide(PAGE, "docker run -d --name caddy"))
    wait_served(front, "blog", 443)
    assert "308" in front.type(steps.guide(PAGE, "curl"))


def test_visitors_come_over_ipv6_too(front):
    """Their connections end in docker-proxy, so ufw has a say, as it has with a bridge."""
    front.type("ufw allow 443/tcp")
    wait_served(front, "blog", 443, [f"[{steps.ADDRESS6}]"])


def test_application_moves_to_another_host(cluster, front):
    cluster[0].type("docker rm -f blog")
    cluster[2].type(steps.guide(PAGE, "docker run -d --name blog"))
    wait_served(front, "blog", 443)


def test_upgrade(cluster, front):
    steps.upgrade(cluster)
    wait_served(front, "blog", 443, [steps.address_of(front), f"[{steps.ADDRESS6}]"])


def test_traefik_serves_labels_and_another_host(front):
    front.type("docker rm -f caddy")
    front.write("routes.yaml", file_of(PAGE, "http:"))
    front.type(steps.guide(PAGE, "docker run -d --name traefik"))
    front.type(steps.guide(PAGE, "docker run -d --name wiki"))
    for name in ("blog", "wiki"):
        wait_served(front, name)
    assert "200 OK" in front.type(steps.guide(PAGE, "curl"))


def test_traefik_needs_no_port_label_beside_a_bridge(front):
    def create(name, network):
        return f"""docker create --name {name} -h {name} --network {network} --expose 80 \\
                   -l traefik.enable=true \\
                   -l 'traefik.http.routers.{name}.rule=Host(`{name}.example.com`)' \\
                   busybox httpd -f -h /etc\n"""
    front.type(create("shop", "bridge") + create("bare", "weft") +
               "docker network connect weft shop; docker start bare shop")
    wait_served(front, "shop")
    wait_until(lambda: "port is missing" in front.type("docker logs traefik 2>&1"), 60,
               "the message that docs/guides/existing-application.md quotes")
    front.type("docker rm -f shop bare")


def test_reboot(cluster, front):
    steps.reboot(cluster)
    for name in ("blog", "wiki"):
        wait_served(front, name)


@pytest.fixture(scope="module")
def fronts(cluster, front, tmp_path_factory):
    """The hosts of nginx and HAProxy, which start while the application is away."""
    front.type("docker rm -f traefik")
    cluster[2].type("docker stop blog")
    for host, name, file, words in ((cluster[0], "nginx", "blog.conf", "resolver "),
                                    (cluster[1], "haproxy", "haproxy.cfg", "resolvers ")):
        steps.load(host, images.write_proxy(tmp_path_factory.mktemp("images") / name, name))
        host.write(file, file_of(PAGE, words))
        host.type(steps.guide(PAGE, f"docker run -d --name {name}"))
    cluster[2].type("docker start blog")
    return cluster[:2]


@pytest.fixture(scope="module")
def old_addresses():
    return []


@pytest.mark.parametrize("end", ["power_off", "lose_power"])
def test_nginx_and_haproxy_follow_a_container_through_a_reboot(cluster, fronts, old_addresses, end):
    home = cluster[2]
    for host in fronts:
        wait_served(host, "blog")
    old_addresses.append(steps.Container(home, "blog").address)
    home.type("sync")
    getattr(home, end)()
    home.power_on()
    assert steps.Container(home, "blog").address not in old_addresses
    for host in fronts:
        wait_served(host, "blog")


def test_other_containers_do_not_get_the_old_addresses(cluster, old_addresses):
    """There are as many as a block has addresses."""
    given = cluster[2].type("seq 64 | xargs -P4 -I. docker run --rm --network weft busybox "
                            "busybox hostname -i").split()
    assert len(given) == 64 and not set(given) & set(old_addresses)
