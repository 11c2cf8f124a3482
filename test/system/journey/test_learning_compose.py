# SPDX-License-Identifier: Apache-2.0
"""Follows docs/guides/flows.md with Compose on three hosts. The store runs before the recording
begins, and the LAN's router visits its host port."""

import json
import pathlib

import pytest

from wefttest import names
from wefttest.journey import steps, store

pytestmark = [pytest.mark.slow, pytest.mark.time_limit(900)]

GUIDE = "docs/guides/flows.md"
COMPOSE = {
    "name": "shop",
    "networks": {"default": {"driver": "weft", "ipam": {"driver": "null"}}},
    "services": {name: {"image": store.IMAGE, "command": ["/bin/sh", "-c", command], "init": True,
                        "ports": ["8080:80"] if name == "proxy" else []}
                 for name, (_, command) in store.SERVICES.items()},
}


def start_store(cluster):
    """Replaces any containers that run."""
    places = {}
    for name, host in zip(store.SERVICES, [*cluster, *cluster]):
        host.type(f"docker compose up -d --force-recreate {name}")
        places[name] = steps.Container(host, f"shop-{name}-1", "shop_default")
        for other in cluster:
            names.wait_answer(other.space, f"{name}.shop_default.weft",
                              [places[name].address], server=names.FOR_HOSTS)
    return places


def test_learn_apply_and_replace_every_container(cluster):
    manager = cluster[0]
    for host in cluster:
        store.write_image(host.path("store.tar"))
        pathlib.Path(host.path("compose.yaml")).write_text(json.dumps(COMPOSE))
        host.type("docker load -i store.tar")
    front = (manager.cable.lan, cluster[1].run("hostname", "-I").split()[0], 8080)
    first = start_store(cluster)
    store.wait_working(front, first["replica"])
    with store.no_visit_fails(front):
        manager.type(steps.guide(GUIDE, "weftctl set flows on"))
        store.wait_recorded(lambda: manager.weftctl_json("flows")["flows"])
        print(manager.type("weftctl flows"))
        for verb in ("learn", "try", "apply"):
            print(manager.type(steps.guide(GUIDE, f"weftctl policy {verb}")))
    places = start_store(cluster)
    store.wait_working(front, places["replica"])
    store.assert_none_refused(manager.weftctl_json("flows", "--verdict=refused")["flows"], first)
    with store.no_visit_fails(front):
        assert store.open_pairs(places) == store.NEEDED
