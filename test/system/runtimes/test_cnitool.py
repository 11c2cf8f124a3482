# SPDX-License-Identifier: Apache-2.0
"""cnitool, and so the reference libcni, sends ADD, CHECK, DEL, STATUS and GC with the configuration
that the agent installs. It cannot send VERSION: ocicni and podman do."""

import json

import pytest

from wefttest.runtimes import engine, parts
from wefttest.runtimes.consistency import RuntimePod, assert_consistent
from wefttest.runtimes.engine import assert_fails

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.cores(0.5)]

MAC, PORTS, RATES = "02:11:22:33:44:55", [(8080, "tcp")], (8_000_000, 24_000_000)
CAPABILITIES = {
    "mac": MAC,
    "portMappings": [{"hostPort": 8080, "containerPort": engine.PORT, "protocol": "tcp"}],
    "bandwidth": {"ingressRate": RATES[0], "ingressBurst": 800_000,
                  "egressRate": RATES[1], "egressBurst": 800_000}}


@pytest.fixture(scope="module")
def node():
    with engine.CniCluster(1, ["--cni-status=on"], [parts.built("cnitool")]) as cluster:
        yield cluster.nodes[0]


def cnitool(verb, netns, capabilities=None, **how):
    return netns.space.run("cnitool", verb, "weft", netns.path, **how,
                           env={"NETCONFPATH": engine.CONF_DIR, "CNI_PATH": engine.BIN_DIR,
                                "CAP_ARGS": json.dumps(capabilities or {})})


def add(node, name, capabilities=None, *expected):
    netns = node.add_netns(name)
    result = json.loads(cnitool("add", netns, capabilities))
    assert result["cniVersion"] == "1.1.0"
    container_id, = (record["container_id"] for record in node.agent.status("pods")["pods"]
                     if record["netns"] == netns.path)
    return RuntimePod(node, netns.path, name, container_id,
                      result["ips"][0]["address"].removesuffix("/32"), *expected)


@pytest.fixture(scope="module")
def full(node):
    return add(node, "full", CAPABILITIES, PORTS, RATES)


@pytest.fixture(scope="module")
def plain(node):
    return add(node, "plain")


def test_add_honours_mac_port_and_limits(node, full, plain):
    assert full.mac == MAC
    assert_consistent(node, [full, plain])


def test_check_fails_only_a_pod_without_routes(full, plain):
    cnitool("check", full, CAPABILITIES)
    cnitool("check", plain)
    plain.ip("route flush dev eth0")
    assert_fails(cnitool("check", plain, check=False), "route")


def test_del_can_be_repeated(node, full, plain):
    for _ in range(2):
        cnitool("del", plain)
        assert_consistent(node, [full])


def test_gc_without_a_list_spares_the_pods_of_other_runtimes(node, full):
    """libcni removes the pods of its cache by DEL. Its GC then has no list, which is an error."""
    foreign = node.pod("foreign").attach()
    assert_fails(cnitool("gc", full, check=False), "cni.dev/valid-attachments")
    assert_consistent(node, [RuntimePod(node, foreign.path, foreign.name, foreign.container_id,
                                        foreign.address)])


def test_status_tells_whether_the_agent_runs(node, full):
    cnitool("status", full)
    node.agent.kill()
    assert_fails(cnitool("status", full, check=False), engine.AGENT_IS_AWAY)
