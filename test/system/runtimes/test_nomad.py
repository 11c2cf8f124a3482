# SPDX-License-Identifier: Apache-2.0
"""Nomad with Docker on two nodes: the guide's job, its mapped port, and nothing left after it."""

import json
import os
import shutil

import pytest

from weftbuild.archive import write_image
from wefttest import NotYet, layout, step, wait_until
from wefttest.install import blocks
from wefttest.kube import conda
from wefttest.runtimes import books, dockerd, engine, plugins
from wefttest.runtimes.plugins import Server, shell, type_guide

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(400)]

CONFIG = """
data_dir = "/var/lib/nomad"
disable_update_check = true
advertise { http = "OWN" rpc = "OWN" serf = "OWN" }
server { enabled = LEADS bootstrap_expect = 1 }
client {
  enabled = true
  servers = ["SERVER"]
  cpu_total_compute = 1000
  options { "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean" }
}
plugin "docker" { config { infra_image = "weft.test/pause:1" } }
"""


def start(node, server):
    dockerd.start(node)
    shell(node, f"docker load -i {layout.TOOLS}/pause.tar; docker tag busybox busybox:stable")
    engine.write(node, "/run/nomad.hcl", CONFIG.replace("OWN", node.address).replace(
        "SERVER", server.address).replace("LEADS", json.dumps(node is server)))
    shell(node, "rm -rf /etc/nomad.d; mkdir /etc/nomad.d; systemctl() { :; }\n"
          + blocks.Manual().take(plugins.GUIDE, "cat >/etc/nomad.d"))
    return Server(node, "nomad", "agent", "-config=/run/nomad.hcl", "-config=/etc/nomad.d").process


def ask(node, path):
    return json.loads(node.run("curl", "-sf", f"localhost:4646/v1/{path}", check=False).stdout
                      or "[]")


def two(node, path, key, value):
    found = ask(node, path)
    return found if [it[key] for it in found] == [value] * 2 else NotYet(str(found))


def test_nomad():
    programs = conda.programs("nomad", "1.11.3")
    with plugins.Cluster("trixie") as cluster:
        n1 = cluster.nodes[0]
        os.symlink(f"{programs}/nomad", f"{cluster.tools}/nomad")
        write_image(f"{cluster.tools}/pause.tar", "weft.test/pause:1",
                    {"/busybox": shutil.which("busybox")}, entrypoint=["/busybox", "sleep", "1d"])
        agents = [start(node, n1) for node in cluster.nodes]
        wait_until(lambda: two(n1, "nodes", "Status", "ready"), 90, "two clients", agents)
        type_guide(n1, "nomad job run")
        client, web = sorted(wait_until(
            lambda: two(n1, "allocations?resources=true", "ClientStatus", "running"), 60,
            "two groups", agents), key=lambda group: group["TaskGroup"])
        assert client["NodeName"] != web["NodeName"], "both groups are on one node"
        port, = web["AllocatedResources"]["Shared"]["Ports"]
        name = wait_until(lambda: plugins.fetch(cluster.outside, port["HostIP"], port["Value"]),
                          20, "web answers at its mapped port")
        wait_until(lambda: name in (log := shell(n1, f"nomad alloc logs {client['ID']} client"))
                   or NotYet(log), 30, "the client reaches web by name", poll_s=1)
        step(f"the client on {client['NodeName']} got '{name}' from web.shop.weft on "
             f"{web['NodeName']}")
        shell(n1, "nomad job stop -detach shop")
        for node in cluster.nodes:
            books.must_agree(node, [])
        plugins.must_resolve(cluster.nodes, "web.shop.weft", [])
