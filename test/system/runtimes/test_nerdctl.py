# SPDX-License-Identifier: Apache-2.0
"""nerdctl on two nodes, with the commands of the guide."""

import pytest

from wefttest import wait_until
from wefttest.runtimes import parts, plugins
from wefttest.runtimes.consistency import assert_consistent
from wefttest.runtimes.plugins import shell, type_guide

pytestmark = [pytest.mark.slow, pytest.mark.story]


@pytest.fixture(scope="module")
def cluster():
    parts.installed("podman", "jq")
    with plugins.PluginCluster("trixie", programs=[parts.built("nerdctl")]) as made:
        for node in made.nodes:
            server = plugins.start_containerd(node)
            wait_until(lambda: shell(node, "nerdctl ps", check=False).returncode == 0, 120,
                       "containerd", [server.process])
            shell(node, f"nerdctl load -i {plugins.IMAGE}")
        yield made


def assert_web_serves(cluster):
    n1, n2 = cluster.nodes
    address = shell(n1, "nerdctl inspect -f '{{.NetworkSettings.IPAddress}}' web")
    wait_until(lambda: plugins.resolve(n2, "web.weft") == [address], 20, f"web.weft is {address}")
    output = type_guide(n2, "nerdctl run --rm", plugins.CNI_GUIDE)
    without_log = [line for line in output.splitlines()
                   if " level=" not in line]
    assert without_log[-1] == "web"
    plugins.assert_host_port(cluster, n1, 8080, "web")


def test_container_has_its_name_and_port(cluster):
    type_guide(cluster.nodes[0], "nerdctl run -d", plugins.CNI_GUIDE)
    assert_web_serves(cluster)


def test_restart_keeps_both(cluster):
    shell(cluster.nodes[0], "nerdctl restart -t 0 web")
    assert_web_serves(cluster)


def test_rm_leaves_nothing(cluster):
    shell(cluster.nodes[0], "nerdctl rm -f web")
    for node in cluster.nodes:
        assert_consistent(node, [])
    plugins.wait_resolves(cluster.nodes, "web.weft", [])
