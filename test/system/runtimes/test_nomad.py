# SPDX-License-Identifier: Apache-2.0
"""Nomad with Docker on two nodes: the guide's job, its host port, and nothing left after it."""

import json
import os
import shutil

import pytest

from weftbuild.archive import write_image
from wefttest import NotYet, layout, wait_until
from wefttest.install import blocks
from wefttest.kube import conda
from wefttest.runtimes import engine, plugins
from wefttest.runtimes.consistency import assert_consistent
from wefttest.runtimes.plugins import Server, shell, type_guide

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(600)]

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


def start_nomad(node, server):
    plugins.start_docker(node)
    shell(node, f"docker load -i {layout.TOOLS}/pause.tar; docker tag busybox busybox:stable")
    engine.write(node, "/run/nomad.hcl", CONFIG.replace("OWN", node.address).replace(
        "SERVER", server.address).replace("LEADS", json.dumps(node is server)))
    shell(node, "rm -rf /etc/nomad.d; mkdir /etc/nomad.d; systemctl() { :; }\n"
          + blocks.Manual().take(plugins.CNI_GUIDE, "cat >/etc/nomad.d"))
    return Server(node, "nomad", "agent", "-config=/run/nomad.hcl", "-config=/etc/nomad.d").process


def wait_two(node, path, status_key, status, processes=()):
    """Until Nomad's API lists two objects at that path, both with this status. Returns them."""
    def two():
        found = json.loads(node.run("curl", "-sf", f"localhost:4646/v1/{path}", check=False).stdout
                           or "[]")
        return found if [one[status_key] for one in found] == [status] * 2 else NotYet(str(found))
    return wait_until(two, 180, f"two of {path} are {status}", processes)


@pytest.fixture(scope="module")
def cluster():
    programs = conda.programs("nomad", "1.11.3")
    with plugins.PluginCluster("trixie") as made:
        os.symlink(f"{programs}/nomad", f"{made.tools}/nomad")
        write_image(f"{made.tools}/pause.tar", "weft.test/pause:1",
                    {"/busybox": shutil.which("busybox")}, entrypoint=["/busybox", "sleep", "1d"])
        agents = [start_nomad(node, made.nodes[0]) for node in made.nodes]
        wait_two(made.nodes[0], "nodes", "Status", "ready", agents)
        yield made


def test_job_of_the_guide_connects_across_nodes(cluster):
    n1 = cluster.nodes[0]
    type_guide(n1, "nomad job run", plugins.CNI_GUIDE)
    client, web = sorted(wait_two(n1, "allocations?resources=true", "ClientStatus", "running"),
                         key=lambda group: group["TaskGroup"])
    assert client["NodeName"] != web["NodeName"]
    port, = web["AllocatedResources"]["Shared"]["Ports"]
    name = wait_until(lambda: plugins.fetch(cluster.outside, port["HostIP"], port["Value"]), 60,
                      "web answers at its host port")
    wait_until(lambda: name in (log := shell(n1, f"nomad alloc logs {client['ID']} client"))
               or NotYet(log), 60, "the client reaches web by name", poll_s=1)


def test_stopped_job_leaves_nothing(cluster):
    shell(cluster.nodes[0], "nomad job stop -detach shop")
    for node in cluster.nodes:
        assert_consistent(node, [])
    plugins.wait_resolves(cluster.nodes, "web.shop.weft", [])
