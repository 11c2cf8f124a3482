# SPDX-License-Identifier: Apache-2.0
"""Kubernetes on a kernel with WireGuard, with WEFT_ENCRYPT=all."""

import pytest

from wefttest import policies, wait_until
from wefttest.kube import emulated, objects, pods, sample, weft
from wefttest.kube.emulated import WAIT_S
from wefttest.kube.kubernetes import Kubernetes
from wefttest.kube.pods import HTTP_PORT
from wefttest.kube.sample import NAMESPACE
from wefttest.vm.encrypted import Tcpdump

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(1800)]

IDLE = ("/bin/busybox", "sleep", "1d")
WIREGUARD_DATA = "udp[8:4] = 0x04000000"


@pytest.fixture(scope="module")
def kube():
    with Kubernetes(0) as made, emulated.nodes(made):
        yield made


@pytest.fixture
def only_wireguard_on_the_cable(kube):
    with Tcpdump(kube.underlay, card="n1") as readable, \
            Tcpdump(kube.underlay, WIREGUARD_DATA, "n1") as encrypted:
        yield
        encrypted.assert_sees("WireGuard's data")
        readable.assert_empty()


def shell(kube, pod, script):
    return kube.kubectl("-n", NAMESPACE, "exec", pod, "--", "sh", "-c", script)


def source_seen(kube, pod):
    url = f"http://{sample.service_address(kube)}:{HTTP_PORT}/clientip"
    return pods.client_of(shell(kube, pod, f"busybox timeout 10 wget -qO- {url} || true"))


def wait_served(kube, pod):
    address = kube.get("pod", pod, "-n", NAMESPACE)["status"]["podIP"]
    wait_until(lambda: source_seen(kube, pod) == address, WAIT_S,
               f"db sees {pod}'s address through its Service", poll_s=1)


def test_nodes_become_ready(kube):
    line = '        - {name: WEFT_KUBE, value: "on"}\n'
    manifest = weft.manifest(fast_path="off")
    assert line in manifest
    weft.install(kube, manifest.replace(
        line, line + "        - {name: WEFT_ENCRYPT, value: all}\n"), WAIT_S)


def test_pods_start(kube):
    kube.apply(*objects.namespace(NAMESPACE))
    for one in (*sample.database("n2"), sample.pod("web", "n1", {"app": "web"}, *IDLE),
                sample.pod("other", "n1", {}, *IDLE)):
        kube.apply(one)  # All at once, they might miss the kubelet's deadline.
        kube.wait("condition=Ready", "-n", NAMESPACE, "pod", "--all", seconds=WAIT_S)


def test_policy_admits_only_web_through_the_service(kube, only_wireguard_on_the_cable):
    wait_served(kube, "other")
    kube.apply(sample.admits("from-web", "db", policies.pods(app="web")))
    wait_until(lambda: not source_seen(kube, "other"), WAIT_S, "other is refused", poll_s=1)
    wait_served(kube, "web")


def test_status_is_well(kube):
    weft.wait_well(kube)
