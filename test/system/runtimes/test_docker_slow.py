# SPDX-License-Identifier: Apache-2.0
"""On a busy host, Docker's driver may need longer to set a container up than Docker needs to start
its program. Docker can be made to wait from version 28 on, which Debian forky has."""

import contextlib
import re
import subprocess

import pytest

from wefttest import names
from wefttest.place import child_of
from wefttest.runtimes import plugins
from wefttest.runtimes.plugins import SERVER, shell

pytestmark = [pytest.mark.slow, pytest.mark.cores(0.5)]


@pytest.fixture(scope="module")
def cluster():
    with plugins.PluginCluster("forky") as made:
        for node in made.nodes:
            plugins.start_docker(node)
        yield made


@contextlib.contextmanager
def traced(pids, *options):
    with subprocess.Popen(["strace", "-f", *options, "-p", ",".join(map(str, pids))],
                          stderr=subprocess.PIPE, text=True) as tracer:
        try:
            assert all("attached" in tracer.stderr.readline() for _ in pids)
            yield
        finally:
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
    driver_and_sweep = [n2.driver.pid, child_of(n2.driver.pid)]
    with traced(driver_and_sweep, "-o/dev/null", "-etrace=setns", "-einject=setns:delay_enter=2s"):
        assert shell(n2, f"docker run --rm --network {network} busybox "
                         f"wget -qO- http://{name}/hostname").strip() == name


def test_docker_does_not_wait_for_an_absent_agent(cluster, tmp_path):
    """Docker makes the same call for running containers, such as one that gets another network."""
    node = cluster.nodes[0]
    shell(node, f"""docker network create -d weft --ipam-driver null first
                    docker network create second
                    docker run -d --network first --name running {SERVER}""")
    node.agent.kill()
    with traced([node.driver.pid], f"-o{tmp_path}/calls", "-etrace=connect"):
        shell(node, "docker network connect second running")
    node.agent.start()
    callers = re.findall(r"(?m)^(\d+) +connect", (tmp_path / "calls").read_text())
    assert len(callers) == len(set(callers)) > 0, "each call should try the agent once"
