# SPDX-License-Identifier: Apache-2.0
"""On a busy host, Docker's driver may need longer to set a container up than Docker needs to start
its program. Docker can be made to wait from version 28 on."""

import subprocess

import pytest

from wefttest import names
from wefttest.place import child_of
from wefttest.runtimes import plugins
from wefttest.runtimes.plugins import SERVER, shell

pytestmark = [pytest.mark.slow, pytest.mark.cores(0.5)]


@pytest.fixture(scope="module")
def cluster():
    """Each process of n2's driver takes two seconds to enter a container."""
    with plugins.PluginCluster("forky") as made:
        for node in made.nodes:
            plugins.start_docker(node)
        driver = made.nodes[1].driver.pid
        sweep = child_of(driver)
        with subprocess.Popen(["strace", "-f", "-o", "/dev/null", "-e", "trace=setns",
                               "-e", "inject=setns:delay_enter=2s", "-p", f"{driver},{sweep}"],
                              stderr=subprocess.PIPE, text=True) as tracer:
            assert all("attached" in tracer.stderr.readline() for _ in (driver, sweep))
            yield made
            tracer.terminate()


@pytest.mark.parametrize("network, options", [("open", ""), ("closed", "--internal")])
def test_first_lookup_and_first_connection_succeed(cluster, network, options):
    n1, n2 = cluster.nodes
    for node in cluster.nodes:
        shell(node, f"docker network create -d weft --ipam-driver null {options} {network}")
    name = f"web-{network}"
    shell(n1, f"docker run -d --network {network} --name {name} --hostname {name} {SERVER}")
    address = shell(n1, "docker inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}}"
                        "{{end}}' " + name).strip()
    names.wait_answer(n2, f"{name}.{network}.weft", [address], server=names.FOR_HOSTS)
    assert shell(n2, f"docker run --rm --network {network} busybox "
                     f"wget -qO- http://{name}/hostname").strip() == name
