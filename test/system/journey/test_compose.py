# SPDX-License-Identifier: Apache-2.0
"""Runs deploy/examples/shop twice across three hosts, as `shop` and as `blog`. Each has a `db`."""

import re
import shutil

import pytest

from wefttest import SOURCE, NotYet, wait_until
from wefttest.journey import steps
from wefttest.journey.images import IMAGES, write_image

pytestmark = [pytest.mark.story, pytest.mark.slow, pytest.mark.time_limit(900)]

PORTS = {"shop": 8080, "blog": 8081}


def start(host, app, service):
    command = steps.guide(steps.TUTORIAL, f"docker compose up -d --no-deps {service}")
    host.type(f"cd {app}; PORT={PORTS[app]} {command}")


def ask_db(host, app, command, times=1):
    """Each query looks `db` up, and has a connection of its own."""
    once = f"printf '{command}\\r\\nQUIT\\r\\n' | nc -w 5 db 6379"
    return host.run("docker", "exec", f"{app}-web-1", "sh", "-c",
                    f"for i in $(seq {times}); do {once}; done", check=False).stdout.split()


def claim_db(host, app):
    wait_until(lambda: ask_db(host, app, f"SET owner {app}"), 60, f"the database of {app}")


def assert_applications_work(host):
    for app, port in PORTS.items():
        wait_until(lambda app=app: "+PONG" in ask_db(host, app, "PING"), 60, "Redis to start")
        assert ask_db(host, app, "GET owner", 100).count(app) == 100
        address = host.run("hostname", "-I").split()[0]
        page = host.cable.lan.run(shutil.which("busybox"), "wget", "-qO-", f"{address}:{port}")
        assert re.fullmatch(r"You are visitor \d+\.\n", page)


@pytest.fixture(scope="module")
def front(cluster, tmp_path_factory):
    """The host with both proxies and web services. Each of the others has one database."""
    images = tmp_path_factory.mktemp("images")
    for name in IMAGES:
        write_image(images / name, name)
    for host in cluster:
        for name in IMAGES:
            host.put(images / name, name)
            host.type(f"docker load -i {name}")
        for app in PORTS:
            shutil.copytree(f"{SOURCE}/deploy/examples/shop", host.path(app))
    for app, back in zip(PORTS, (cluster[0], cluster[2])):
        start(back, app, "db")
        start(cluster[1], app, "web")
        claim_db(cluster[1], app)
    return cluster[1]


def test_each_application_has_its_own_database(front):
    print(front.type(steps.guide(steps.TUTORIAL, "weftctl names")))
    assert_applications_work(front)


@pytest.mark.parametrize("source", ["shop-proxy-1", "blog-web-1"])
def test_others_do_not_reach_the_database(front, source):
    said = front.type(f"weftctl trace {source} db.shop_backend 6379", check=False).stdout
    assert "share no network" in " ".join(said.split())


def test_policy_of_the_example(cluster, front):
    cluster[0].type("weftctl policy apply shop/policy.yaml")
    assert_applications_work(front)
    front.type("! docker run --rm --network shop_backend busybox nc -w 2 db 6379")


def test_reboot(cluster, front):
    steps.reboot(cluster)
    assert_applications_work(front)


def test_upgrade(cluster, front):
    steps.upgrade(cluster)
    assert_applications_work(front)


def test_database_of_a_dead_host_starts_elsewhere(cluster, front):
    """That host is also the only manager."""
    def names_the_loss():
        first_line = front.run("weftctl", "status", check=False).stdout.partition("\n")[0]
        return "shop-db-1" in first_line or NotYet(first_line)
    cluster[0].lose_power()
    start(cluster[2], "shop", "db")
    wait_until(names_the_loss, 60, "status to name what ran there")
    wait_until(lambda: front.type("getent ahostsv4 db.shop_backend.weft").count("STREAM") == 1,
               60, "the dead address to go")
    claim_db(front, "shop")
    assert_applications_work(front)
