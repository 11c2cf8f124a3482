# SPDX-License-Identifier: Apache-2.0
"""Debian's podman with its CNI backend, on the network that the agent installs: run, --ip,
--mac-address, -p, network reload, restart, and the agent killed."""

import ipaddress
import json

import pytest

from wefttest import step
from wefttest.runtimes import books, engine, parts
from wefttest.runtimes.engine import who_answers

pytestmark = [pytest.mark.root, pytest.mark.slow]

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
NAMES = """#!/usr/bin/env python3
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


def run_argv(name, *options):
    return ("run", "-d", "--network", "weft", "--name", name, "--hostname", name, *options, IMAGE)


def inspect(node, name, ports=()):
    found, = json.loads(podman(node, "inspect", name))
    network = found["NetworkSettings"]["Networks"]["weft"]
    pod = books.Attached(node, found["NetworkSettings"]["SandboxKey"], name, found["Id"],
                         network["IPAddress"], ports)
    pod.mac = pod.json("ip", "-j", "link", "show", "eth0")[0]["address"]
    assert network["MacAddress"] == pod.mac, f"the MAC that podman shows for {name}"
    return pod


def must_be_refused(node, words, *options):
    done = podman(node, *run_argv("refused", "--rm", *options), check=False)
    assert done.returncode and words in done.stderr, f"{options}: {done.returncode} {done.stderr}"


def must_work(cluster, pods, wanted):
    node, other = cluster.nodes
    plain, chosen = pods
    assert (chosen.address, chosen.mac) == (wanted, MAC), "what --ip and --mac-address asked for"
    for source, target in ((plain, chosen), (other, chosen), (other, plain)):
        assert who_answers(source, target.address) == target.name, f"asked by {source.name}"
    for source, address in ((cluster.outside, node.address), (node, "127.0.0.1")):
        assert who_answers(source, address, HOST_PORT) == chosen.name, f"-p at {address}"
    books.must_agree(node, pods)


def check_aliases(node):
    """The runtime gives them to each plugin that declares them. A script plays a DNS plugin."""
    installed = json.loads(engine.read(node, engine.CONFLIST))
    weft, declared = installed["plugins"][0], {"capabilities": {"aliases": True}}
    engine.write(node, f"{engine.BIN_DIR}/names", NAMES)
    node.run("chmod", "+x", f"{engine.BIN_DIR}/names")
    for name, plugins in (("chained", [weft, {"type": "names", **declared}]),
                          ("declared", [{**weft, **declared}])):
        engine.write(node, f"{engine.CONF_DIR}/{name}.conflist",
                     json.dumps({**installed, "name": name, "plugins": plugins}))
    argv = ("create", "--network-alias", "db", "--name")
    for name in ("chained", "declared"):
        podman(node, *argv, name, "--network", name, IMAGE)
    podman(node, "start", "chained")
    assert "db" in json.loads(engine.read(node, "/run/aliases"))["chained"], "the alias is lost"
    done = podman(node, "start", "declared", check=False)
    assert done.returncode and "runtimeConfig.aliases cannot be" in done.stderr, done.stderr
    podman(node, "rm", "-f", "-t", "0", "chained", "declared")
    books.must_agree(node, [])
    step("aliases reach a plugin behind Weft, and Weft refuses them by name")


def test_podman():
    parts.installed("podman", "podman")
    with engine.WithEngines(2, IMAGE) as cluster:
        node = cluster.nodes[0]
        engine.write(node, "/run/containers.conf", CONFIG)
        podman(node, "load", "-i", engine.ARCHIVE)
        step(podman(node, "--version").strip())

        def both():
            return inspect(node, "plain"), inspect(node, "chosen", [(HOST_PORT, "tcp")])
        podman(node, *run_argv("plain"))
        first = inspect(node, "plain")
        wanted = str(ipaddress.ip_address(first.address) + 20)
        podman(node, *run_argv("chosen", "--ip", wanted, "--mac-address", MAC,
                               "-p", f"{HOST_PORT}:{engine.PORT}"))
        must_work(cluster, both(), wanted)
        step("run, with --ip, --mac-address and -p")

        podman(node, "network", "reload", "plain", "chosen")
        must_work(cluster, pods := both(), wanted)
        assert (pods[0].address, pods[0].mac) == (first.address, first.mac), "after the reload"
        podman(node, "restart", "-t", "0", "chosen")
        must_work(cluster, pods := both(), wanted)
        step("network reload and restart keep address, MAC and port")

        must_be_refused(node, wanted, "--ip", wanted)
        must_be_refused(node, "10.32.0.0/12", "--ip", "172.16.0.9")
        books.must_agree(node, pods)
        step("a taken address and a foreign address are refused")

        node.agent.kill()
        podman(node, "rm", "-f", "-t", "0", "chosen")
        must_be_refused(node, "the agent is not running")
        node.agent.start()
        books.must_agree(node, pods[:1])
        podman(node, "rm", "-f", "-t", "0", "plain")
        books.must_agree(node, [])
        step("rm works with and without the agent, and leaves nothing")
        check_aliases(node)
