#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=nerdctl time=300 needs=root tier=long
"""nerdctl on two nodes: the guide's commands, a published port, a restart, and nothing left."""

import plugins
import books
import check
import parts
from check import must_equal, step
from plugins import Server, shell, type_guide
from space import wait_until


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
    must_equal(lines[-1], "web", "the guide's answer, without nerdctl's log")
    plugins.must_publish(cluster, n1, 8080, "web")


def test():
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


if __name__ == "__main__":
    check.main(test)
