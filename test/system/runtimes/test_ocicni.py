# SPDX-License-Identifier: Apache-2.0
"""CRI-O's library is the only real caller of CHECK, and of GC with a list. When CRI-O starts, it
checks every pod and drops the address of each that fails; then it collects garbage in every
network. Neither may harm a sound pod. CRI-O itself does not run here."""

import json
import secrets
import signal

import pytest

from wefttest import wait_until
from wefttest.runtimes import engine, parts
from wefttest.runtimes.consistency import RuntimePod, assert_consistent
from wefttest.runtimes.engine import assert_fails

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.cores(0.25)]

PORTS, RATES = [(8080, "udp")], (8_000_000, 24_000_000)
RUNTIME_CONFIG = {"weft": {
    "PortMappings": [{"hostPort": 8080, "containerPort": engine.PORT, "protocol": "udp"}],
    "Bandwidth": {"IngressRate": RATES[0], "IngressBurst": 2**32 - 1,
                  "EgressRate": RATES[1], "EgressBurst": 2**32 - 1}}}
# A stand-in for Multus: a network whose file sorts first, and so is the default one.
OTHER_NETWORK = {"cniVersion": "1.0.0", "name": "other", "plugins": [{"type": "loopback"}]}


@pytest.fixture(scope="module")
def node():
    with engine.CniCluster(1, ["--cni-status=on"], [parts.built("ocicni")]) as cluster:
        yield cluster.nodes[0]


@pytest.fixture(scope="module")
def pods(node):
    return [add(node, "plain"), add(node, "full", RUNTIME_CONFIG, PORTS, RATES)]


def ocicni(node, verb, *pods, **how):
    return node.run("ocicni", engine.CONF_DIR, engine.BIN_DIR, verb, **how,
                    stdin=json.dumps([pod.network for pod in pods]))


def address_in(text):
    return json.loads(text)[0]["Result"]["ips"][0]["address"].removesuffix("/32")


def add(node, name, runtime_config=None, *expected):
    pod = RuntimePod(node, node.add_netns(name).path, name, secrets.token_hex(32), None, *expected)
    pod.network = {"Name": name, "Namespace": "rig", "ID": pod.container_id, "UID": name,
                   "NetNS": pod.path, "RuntimeConfig": runtime_config}
    pod.address = address_in(ocicni(node, "add", pod))
    return pod


def assert_check_keeps(pods):
    for pod in pods:
        assert address_in(ocicni(pod.node, "check", pod)) == pod.address


def test_version_and_status(node):
    ocicni(node, "status")


def test_add(node, pods):
    assert_consistent(node, pods)


def test_check_fails_only_a_broken_pod_while_the_agent_runs_hangs_or_is_away(node, pods):
    broken = add(node, "broken")
    assert_check_keeps([*pods, broken])
    broken.ip("addr flush dev eth0")
    assert_fails(ocicni(node, "check", broken, check=False), "IPv4 address")
    broken.ip("link del eth0")
    node.agent.process.send_signal(signal.SIGSTOP)
    assert_check_keeps(pods[:1])
    node.agent.kill()
    assert_check_keeps(pods)
    assert_fails(ocicni(node, "check", broken, check=False), "not attached")
    node.agent.restart()
    assert_check_keeps(pods)
    ocicni(node, "del", broken)
    assert_consistent(node, pods)


def test_gc_beside_another_default_network_removes_only_a_pod_without_a_link(node, pods):
    """Weft's network then gets GC with `null`: ocicni files all pods under the default network."""
    path = f"{engine.CONF_DIR}/00-other.conflist"
    engine.write(node, path, json.dumps(OTHER_NETWORK))
    node.pod("ended").attach().ip("link del eth0")
    wait_until(lambda: "no interface" in [p["state"] for p in node.agent.status("pods")["pods"]],
               20, "the agent to miss the link")
    # From here on libcni's cache is gone, as after a crash. With it, libcni would send DELs.
    node.run("rm", "-r", "/var/lib/cni/results")
    ocicni(node, "gc", *pods)
    assert_consistent(node, pods)
    node.run("rm", path)


def test_gc_with_a_list_removes_the_other_pod_with_its_port_and_limits(node, pods):
    ocicni(node, "gc", pods[0])
    assert_consistent(node, pods[:1])


def test_gc_without_pods_spares_one_that_has_a_link(node, pods):
    """ocicni then sends `null` too."""
    ocicni(node, "gc")
    assert_consistent(node, pods[:1])
    ocicni(node, "del", pods[0])
    assert_consistent(node, [])
