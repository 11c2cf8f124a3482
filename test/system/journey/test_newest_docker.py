# SPDX-License-Identifier: Apache-2.0
"""Follows docs/tutorials/docker.md with the newest Docker engine, built from its Go module. Two
hosts use its nftables backend. The client, Compose and containerd remain Debian's."""

import json
import shutil

import pytest

from wefttest import SOURCE, wait_until
from wefttest.journey import images, steps
from wefttest.runtimes import parts

pytestmark = [pytest.mark.story, pytest.mark.slow, pytest.mark.time_limit(900)]

BACKENDS = {"static": "nftables", "resolved": "nftables", "dhcp": "iptables"}


def prepare(host):
    """With nftables, Docker leaves it to the administrator to turn forwarding on."""
    for name in ("dockerd", "docker-proxy"):
        host.put(f"{parts.built('moby')}/{name}", name)
    host.write("/etc/docker/daemon.json", json.dumps({
        "firewall-backend": BACKENDS[host.name],
        "features": {"time-namespaces": False}}))  # which Debian's runc lacks
    host.write("/etc/sysctl.d/docker.conf", "net.ipv4.ip_forward = 1\n")
    host.type("mv dockerd $(command -v dockerd); mv docker-proxy $(command -v docker-proxy)")
    host.power_off()
    host.power_on()
    assert ("docker-bridges" in host.type("nft list tables")) == (BACKENDS[host.name] == "nftables")


def wait_shop_is_open(host):
    wait_until(lambda: "visitor" in host.cable.lan.run(
        "curl", "-s", "-m5", f"{steps.address_of(host)}:8080", check=False).stdout, 60, "the shop")


def test_containers_reach_each_other(cluster):
    steps.assert_containers_connect(cluster)


def test_compose_application_runs_on_two_hosts(cluster, tmp_path):
    for name in images.IMAGES:
        images.write_image(tmp_path / name, name)
    for host, service in zip(cluster, ("db", "web")):
        for name in images.IMAGES:
            steps.load(host, tmp_path / name)
        shutil.copytree(f"{SOURCE}/deploy/examples/shop", host.path("shop"))
        command = steps.guide(steps.TUTORIAL, f"docker compose up -d --no-deps {service}")
        host.type(f"cd shop; {command}")
    wait_shop_is_open(cluster[1])


def test_reboot(cluster):
    steps.reboot(cluster)
    wait_shop_is_open(cluster[1])


def test_purge(cluster):
    steps.purge(cluster)
