# SPDX-License-Identifier: Apache-2.0
"""A new cluster takes the pod range of Kubernetes, and an agent takes its advertised address from
its Node. The API server, weftd and weft-kube are real. kube-proxy's rule is imitated."""

import contextlib

import pytest

from wefttest import wait_until
from wefttest.kube import bare

pytestmark = [pytest.mark.slow, pytest.mark.time_limit(600)]

KUBEADM_RANGE, OUTER = "10.244.0.0/16", "172.31.100.7"


@pytest.fixture(scope="module")
def kube():
    with bare.control_plane("n1", "n2", "n3", with_hosts=True) as made:
        yield made


@contextlib.contextmanager
def started(kube, node, *flags):
    """Starts weftd and weft-kube. Only weft-kube ends with the block."""
    node.agent.start("--kube=on", *flags)
    with bare.weft_kube_on(kube, node, ExternalIP=OUTER):
        yield


def assert_range(node, pod_range, blocks):
    status = node.agent.wait_ready()
    assert (status["range"], status["blocks_own"]) == (pod_range, blocks)
    assert f"unreachable {pod_range}" in node.run("ip", "route")


def assert_waits(node, cause):
    status = node.agent.wait_status(lambda status: cause in status["detail"], cause)
    assert "Helm value: range" in status["detail"]
    assert "weft" not in node.run("sh", "-c", "ip link; nft list tables")


@pytest.mark.story
class TestUnfitRanges:
    """One agent lives through all of these."""

    @pytest.fixture(scope="class")
    def node(self, kube):
        node = kube.node("n3")
        bare.imitate_kube_proxy(node, "10.96.0.0/15")
        with started(kube, node):
            yield node
        node.agent.wipe()
        kube.kubectl("-n", "weft", "delete", "--ignore-not-found", "configmap/weft-ledger",
                     "lease/weft-leader")

    def test_range_of_the_services(self, node):
        assert_waits(node, "Services")

    def test_range_without_the_pod_cidr(self, kube, node):
        kube.kubectl("patch", "node", "n3", "-p", '{"spec": {"podCIDR": "10.244.3.0/24"}}')
        assert_waits(node, "10.244.3.0/24")

    def test_route_inside_the_range(self, node):
        node.ip("route add 10.244.1.0/24 dev eth0")
        bare.imitate_kube_proxy(node, KUBEADM_RANGE)
        assert_waits(node, "10.244.1.0/24")

    def test_node_inside_the_range(self, kube, node):
        bare.create(kube, "Node", "misplaced",
                    status={"addresses": [{"type": "InternalIP", "address": "10.244.9.9"}]})
        node.ip("route del 10.244.1.0/24")
        assert_waits(node, "misplaced")

    def test_agent_goes_on_when_the_causes_are_gone(self, kube, node):
        kube.kubectl("delete", "node", "misplaced")
        assert_range(node, KUBEADM_RANGE, 2)


@pytest.mark.story
class TestFitRange:
    @pytest.fixture(scope="class")
    def n1(self, kube):
        kube.kubectl("delete", "node", "n3")
        kube.node("n1").ip("route add 10.33.0.0/24 dev eth0")  # The default would be refused.
        bare.imitate_kube_proxy(kube.node("n1"), KUBEADM_RANGE)
        with started(kube, kube.node("n1")):
            yield kube.node("n1")

    @pytest.fixture(scope="class")
    def weft_kube_of_n2(self, kube):
        with contextlib.ExitStack() as stack:
            yield stack

    def test_first_node_takes_the_range_of_kube_proxy(self, n1):
        assert_range(n1, KUBEADM_RANGE, 2)

    def test_node_with_another_range_waits(self, kube):
        n2 = kube.node("n2")
        with started(kube, n2, "--range=10.200.0.0/16"):
            assert_waits(n2, KUBEADM_RANGE)
        n2.agent.wipe()

    def test_second_node_takes_the_range_of_the_ledger(self, kube, weft_kube_of_n2):
        n2 = kube.node("n2")
        bare.imitate_kube_proxy(n2, "10.200.0.0/16")
        weft_kube_of_n2.enter_context(started(kube, n2))
        assert_range(n2, KUBEADM_RANGE, 2)
        n2.weftctl("status", "--wait", "50")

    def test_annotation_that_is_no_address_is_reported(self, kube):
        kube.kubectl("annotate", "node", "n2", "weft/advertise=n2.example.org")
        kube.node("n2").agent.wait_warning("setting", "weft/advertise")

    def test_annotation_chooses_the_advertised_address(self, kube, n1):
        kube.kubectl("annotate", "--overwrite", "node", "n2", "weft/advertise=ExternalIP")
        wait_until(lambda: OUTER in n1.run("bridge", "fdb"), 120, f"n1 sends to {OUTER}")
        wait_until(lambda: not kube.node("n2").agent.warnings("setting"), 60, "the warning ends")

    def test_restart_without_weft_kube_keeps_both(self, kube, weft_kube_of_n2):
        n2 = kube.node("n2")
        weft_kube_of_n2.close()
        n2.daemons["weftd"].restart()
        assert_range(n2, KUBEADM_RANGE, 2)
        assert OUTER in str(n2.agent.status())
