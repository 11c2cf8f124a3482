# SPDX-License-Identifier: Apache-2.0
"""nerdctl on two nodes: the guide's commands, a published port, a restart, and nothing left."""

import pytest

from wefttest import step, wait_until
from wefttest.runtimes import books, parts, plugins
from wefttest.runtimes.plugins import Server, shell, type_guide

pytestmark = [pytest.mark.root, pytest.mark.slow]


def start(node):
    shell(node, """echo 'disabled_plugins = ["cri"]' >/run/containerd.toml""")
    server = Server(node, "containerd", "--config", "/run/containerd.toml")
    wait_until(lambda: shell(node, "nerdctl ps", check=False).returncode == 0, 60, "containerd",
               [server.process])
    shell(node, f"nerdctl load -i {plugins.IMAGE}")


def must_serve(cluster, n1, n2):
    address = shell(n1, "nerdctl inspect -f '{{.NetworkSettings.IPAddress}}' web")
    wait_until(lambda: plugins.resolve(n2, "web.weft") == [address], 5, f"web.weft is {address}")
    lines = [line for line in type_guide(n2, "dns=").splitlines() if " level=" not in line]
    assert lines[-1] == "web", "the guide's answer, without nerdctl's log"
    plugins.must_publish(cluster, n1, 8080, "web")


def test_nerdctl():
    programs = parts.built("nerdctl")
    parts.installed("podman", "jq")
    with plugins.Cluster("trixie") as cluster:
        n1, n2 = cluster.nodes
        cluster.install(programs)
        for node in cluster.nodes:
            start(node)
        type_guide(n1, "nerdctl run -d")
        must_serve(cluster, n1, n2)
        shell(n1, "nerdctl restart -t 0 web")
        must_serve(cluster, n1, n2)
        shell(n1, "nerdctl rm -f web")
        for node in cluster.nodes:
            books.must_agree(node, [])
        plugins.must_resolve(cluster.nodes, "web.weft", [])
        step("nothing is left")
