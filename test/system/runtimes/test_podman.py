# SPDX-License-Identifier: Apache-2.0
"""Debian's podman with its CNI backend, on the network that the agent installs: run, --ip,
--mac-address, -p, network reload, restart, and the agent killed."""

import ipaddress
import json

import pytest

from wefttest.layout import RANGE
from wefttest.runtimes import engine, parts
from wefttest.runtimes.consistency import RuntimePod, assert_consistent
from wefttest.runtimes.engine import assert_fails, who_answers

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.cores(0.5)]

IMAGE = "weft.test/pod:1"
MAC, HOST_PORT = "02:11:22:33:44:55", 8080
# crun refuses hybrid control groups. The default limits need CAP_SYS_RESOURCE.
CONFIG = f"""
[containers]
default_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "none"
[network]
network_backend = "cni"
cni_plugin_dirs = ["{engine.BIN_DIR}"]
network_config_dir = "{engine.CONF_DIR}"
"""
# A plugin that plays one for DNS.
NAMES_PLUGIN = """#!/usr/bin/env python3
import json, os, sys
config = json.load(sys.stdin)
if os.environ["CNI_COMMAND"] == "VERSION":
    print(json.dumps({"cniVersion": "1.0.0", "supportedVersions": ["0.4.0", "1.0.0"]}))
elif os.environ["CNI_COMMAND"] == "ADD":
    with open("/run/aliases", "w") as f:
        json.dump(config["runtimeConfig"]["aliases"], f)
    print(json.dumps(config["prevResult"]))
"""


def podman(node, *argv, **options):
    return node.engine.run("podman", "--storage-driver", "vfs", *argv, **options,
                           env={"CONTAINERS_CONF": "/run/containers.conf", "HOME": "/run"})


def run(node, name, *options, **how):
    return podman(node, "run", "-d", "--network", "weft", "--name", name, "--hostname", name,
                  *options, IMAGE, **how)


def remove(node, *names):
    podman(node, "rm", "-f", "-t", "0", *names)


def inspect(node, name):
    found, = json.loads(podman(node, "inspect", name))
    network = found["NetworkSettings"]["Networks"]["weft"]
    pod = RuntimePod(node, found["NetworkSettings"]["SandboxKey"], name, found["Id"],
                     network["IPAddress"], [(HOST_PORT, "tcp")] if name == "fixed" else [])
    assert network["MacAddress"] == pod.mac
    return pod


@pytest.fixture(scope="module")
def cluster():
    parts.installed("podman", "podman")
    with engine.EngineCluster(2, IMAGE) as made:
        yield made


@pytest.fixture(scope="module")
def node(cluster):
    engine.write(cluster.nodes[0], "/run/containers.conf", CONFIG)
    podman(cluster.nodes[0], "load", "-i", engine.ARCHIVE)
    return cluster.nodes[0]


@pytest.fixture(scope="module")
def fixed_address(node):
    """Starts the containers plain and fixed, and returns the address that fixed asks for."""
    run(node, "plain")
    address = str(ipaddress.ip_address(inspect(node, "plain").address) + 20)
    run(node, "fixed", "--ip", address, "--mac-address", MAC, "-p", f"{HOST_PORT}:{engine.PORT}")
    return address


def assert_both_work(cluster, fixed_address):
    node, other = cluster.nodes
    plain, fixed = inspect(node, "plain"), inspect(node, "fixed")
    assert (fixed.address, fixed.mac) == (fixed_address, MAC)
    for source, target in ((plain, fixed), (other, fixed), (other, plain)):
        assert who_answers(source, target.address) == target.name
    for source, address in ((cluster.outside, node.address), (node, "127.0.0.1")):
        assert who_answers(source, address, HOST_PORT) == "fixed"
    assert_consistent(node, [plain, fixed])


def test_run_honours_address_mac_and_port(cluster, fixed_address):
    assert_both_work(cluster, fixed_address)


def test_network_reload_keeps_them(cluster, node, fixed_address):
    def plain_addresses():
        plain = inspect(node, "plain")
        return plain.address, plain.mac
    before = plain_addresses()
    podman(node, "network", "reload", "plain", "fixed")
    assert_both_work(cluster, fixed_address)
    assert plain_addresses() == before


def test_restart_keeps_them(cluster, node, fixed_address):
    podman(node, "restart", "-t", "0", "fixed")
    assert_both_work(cluster, fixed_address)


def test_taken_and_foreign_addresses_are_refused(node, fixed_address):
    assert_fails(run(node, "refused", "--rm", "--ip", fixed_address, check=False), fixed_address)
    assert_fails(run(node, "refused", "--rm", "--ip", "172.16.0.9", check=False), RANGE)
    assert_consistent(node, [inspect(node, "plain"), inspect(node, "fixed")])


def test_rm_leaves_nothing_with_or_without_the_agent(node):
    node.agent.kill()
    remove(node, "fixed")
    assert_fails(run(node, "refused", "--rm", check=False), engine.AGENT_IS_AWAY)
    node.agent.start()
    assert_consistent(node, [inspect(node, "plain")])
    remove(node, "plain")
    assert_consistent(node, [])


def test_aliases_reach_a_later_plugin_and_weft_refuses_them(node):
    """The runtime gives them to each plugin that declares them."""
    installed = json.loads(engine.read(node, engine.CONFLIST))
    weft, declared = installed["plugins"][0], {"capabilities": {"aliases": True}}
    engine.write(node, f"{engine.BIN_DIR}/names", NAMES_PLUGIN)
    node.run("chmod", "+x", f"{engine.BIN_DIR}/names")
    for name, plugins in (("chained", [weft, {"type": "names", **declared}]),
                          ("declared", [{**weft, **declared}])):
        engine.write(node, f"{engine.CONF_DIR}/{name}.conflist",
                     json.dumps({**installed, "name": name, "plugins": plugins}))
        podman(node, "create", "--network-alias", "db", "--name", name, "--network", name, IMAGE)
    podman(node, "start", "chained")
    assert "db" in json.loads(engine.read(node, "/run/aliases"))["chained"]
    assert_fails(podman(node, "start", "declared", check=False), "runtimeConfig.aliases")
    remove(node, "chained", "declared")
    assert_consistent(node, [])
