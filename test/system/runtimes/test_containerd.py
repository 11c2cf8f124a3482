# SPDX-License-Identifier: Apache-2.0
"""containerd makes and removes pods through the CRI, with the configuration that the agent
installs. The variants are Debian's containerd 1.6, containerd 2, and the first on a machine with
control groups of version 2 alone."""

import contextlib
import ipaddress

import pytest

from wefttest import wait_until
from wefttest.runtimes import engine
from wefttest.runtimes.consistency import assert_consistent
from wefttest.runtimes.cri import ContainerdCluster, PodSpec, Refused
from wefttest.runtimes.engine import AGENT_IS_AWAY, who_answers
from wefttest.vm import cgroup2

pytestmark = pytest.mark.story

HOST_PORT, MAC = 8080, "02:11:22:33:44:55"


@pytest.fixture(scope="module", params=[
    pytest.param("1", marks=pytest.mark.ci), pytest.param("2", marks=pytest.mark.slow),
    pytest.param("cgroup2", marks=[pytest.mark.search("variants"), pytest.mark.time_limit(1200),
                                   pytest.mark.guest(boot=cgroup2.BOOT)])])
def cluster(request):
    major = 2 if request.param == "2" else 1
    with cgroup2.machine() if request.param == "cgroup2" else contextlib.nullcontext(), \
            ContainerdCluster(2, major, ["--pod-annotations=on"]) as made:
        assert made.nodes[0].runtime.version().startswith(f"{major}.")
        yield made


@pytest.fixture(scope="module")
def near(cluster):
    """A pod on n1, with a host port and limits."""
    return cluster.nodes[0].runtime.run(PodSpec(
        "near", ports=[(HOST_PORT, "tcp"), (HOST_PORT, "udp")], rates=(8_000_000, 24_000_000)))


@pytest.fixture(scope="module")
def far(cluster):
    return cluster.nodes[1].runtime.run(PodSpec("far"))


def refusal(node, spec):
    """containerd's error. It must have removed the sandbox again, which takes a DEL that works."""
    with pytest.raises(Refused) as error:
        node.runtime.run(spec)
    assert spec.name not in [name for name, _ in node.runtime.sandboxes().values()]
    return str(error.value)


def test_pods_reach_each_other(near, far):
    for source, target in ((near, far), (far, near), (far.node, near)):
        assert who_answers(source, target.address) == target.name


def test_agent_and_kernel_have_exactly_these_pods(near, far):
    assert [record["pod"] for record in near.node.agent.status("pods")["pods"]] == ["rig/near"]
    for pod in (near, far):
        assert_consistent(pod.node, [pod])


def test_host_port_answers_from_everywhere(cluster, near, far):
    for source in (cluster.outside, far, near):
        assert who_answers(source, near.node.address, HOST_PORT) == "near", source.name
    assert who_answers(near.node, "127.0.0.1", HOST_PORT) == "near"


def test_taken_host_port_is_refused(near):
    assert str(HOST_PORT) in refusal(near.node, PodSpec("rival", ports=[(HOST_PORT, "tcp")]))
    assert_consistent(near.node, [near])


def test_annotations_choose_address_and_mac(far):
    address, runtime = str(ipaddress.ip_address(far.address) + 20), far.node.runtime
    pod = runtime.run(PodSpec("fixed", annotations={"weft/ip": address, "weft/mac": MAC}))
    assert (pod.address, pod.mac) == (address, MAC)
    runtime.remove(pod.container_id)
    assert_consistent(far.node, [far])


@pytest.mark.parametrize("text", ["a\0b", "<" * 250_000], ids=["nul", "large"])
def test_odd_annotation_leaves_no_pod_that_cannot_be_removed(far, text):
    """A tenant writes annotations. They all reach the CNI program, for DEL too."""
    runtime = far.node.runtime
    with contextlib.suppress(Refused):
        runtime.remove(runtime.run(PodSpec("odd", annotations={"a.test/note": text})).container_id)
    assert list(runtime.sandboxes()) == [far.container_id]
    assert_consistent(far.node, [far])


def test_without_the_agent_pods_can_end_but_not_start(near):
    node = near.node
    node.agent.kill()
    assert node.runtime.network_ready() is True
    assert AGENT_IS_AWAY in refusal(node, PodSpec("early"))
    node.runtime.remove(near.container_id)
    assert node.weft_links() == ["weft-vx"]
    node.agent.start()
    assert_consistent(node, [])
    successor = node.runtime.run(PodSpec("successor", ports=near.ports))
    assert who_answers(node, node.address, HOST_PORT) == "successor"
    assert_consistent(node, [successor])


def test_pod_outlives_kill_9_of_containerd(far):
    runtime = far.node.runtime
    runtime.kill()
    runtime.start()
    runtime.wait_ready()
    assert runtime.describe(far.container_id, PodSpec("far")).address == far.address
    assert who_answers(far.node, far.address) == "far"
    runtime.remove(far.container_id)
    assert_consistent(far.node, [])


@pytest.mark.slow
def test_containerd_2_reports_a_missing_agent_if_asked_to():
    """With --cni-status the configuration offers 1.1.0, and containerd 2 then sends STATUS."""
    with ContainerdCluster(1, major=2) as cluster:
        node, = cluster.nodes
        node.agent.restart(*node.agent.options_with("--cni-status=on"))
        wait_until(lambda: "1.1.0" in engine.read(node, engine.CONFLIST), 60,
                   "the new configuration", [node.agent.process])
        node.agent.kill()
        wait_until(lambda: not node.runtime.network_ready(), 60, "NetworkReady=false")
        assert AGENT_IS_AWAY in node.runtime.network_ready()
        node.agent.start()
        node.runtime.wait_ready()
        assert_consistent(node, [node.runtime.run(PodSpec("newest"))])
