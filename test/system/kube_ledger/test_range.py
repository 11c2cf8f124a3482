# SPDX-License-Identifier: Apache-2.0
"""A new cluster takes the pod range of Kubernetes, and an agent takes its advertised address from
its Node. The API server, weftd and weft-kube are real. The test writes kubeadm's ConfigMaps."""

import contextlib

import pytest

from wefttest import wait_until
from wefttest.kube import bare
from wefttest.layout import RANGE

pytestmark = [pytest.mark.slow, pytest.mark.time_limit(600)]

KUBEADM_RANGE, OUTER = "10.244.0.0/16", "172.31.100.7"


@pytest.fixture(scope="module")
def kube():
    with bare.control_plane("n1", "n2", "n3", with_hosts=True) as made:
        yield made


def configure(kube, proxy='""', pods='""', services="10.96.0.0/16"):
    for name, text in (("kube-proxy", f"clusterCIDR: {proxy}\nmode: nftables\n"),
                       ("kubeadm-config", f"  podSubnet: {pods}\n  serviceSubnet: {services}\n")):
        kube.kubectl("-n", "kube-system", "delete", "configmap", name, "--ignore-not-found")
        bare.create(kube, "ConfigMap", name, "kube-system", data={"config": text})


@contextlib.contextmanager
def started(kube, node):
    """Starts weftd and weft-kube. Only weft-kube ends with the block."""
    node.agent.start("--kube=on")
    with bare.weft_kube_on(kube, node, ExternalIP=OUTER):
        yield


def assert_range(node, pod_range, blocks):
    status = node.agent.wait_ready()
    assert (status["range"], status["blocks_own"]) == (pod_range, blocks)
    assert f"unreachable {pod_range}" in node.run("ip", "route")


class TestUnfitRanges:
    """n3 has a route within kube-proxy's range, so it cannot take that one."""

    @pytest.fixture(scope="class")
    def node(self, kube):
        kube.node("n3").ip("route add 10.244.1.0/24 dev eth0")
        yield kube.node("n3")
        kube.kubectl("-n", "weft", "delete", "--ignore-not-found", "configmap/weft-ledger",
                     "lease/weft-leader")

    def test_default_that_overlaps_the_services_is_refused(self, kube, node):
        configure(kube, proxy=KUBEADM_RANGE, services="10.43.0.0/16")
        with started(kube, node):
            node.agent.wait_log("overlaps the Services: set WEFT_RANGE")
        node.agent.wipe()

    def test_default_is_taken_if_no_other_range_fits(self, kube, node):
        configure(kube, proxy=KUBEADM_RANGE, pods="10.96.0.0/12")
        with started(kube, node):
            assert_range(node, RANGE, 4)
            assert node.agent.log_text().count("podSubnet is 10.96.0.0/12") == 1
        node.agent.wipe()


@pytest.mark.story
class TestFitRange:
    @pytest.fixture(scope="class")
    def n1(self, kube):
        kube.kubectl("delete", "node", "n3")
        kube.node("n1").ip("route add 10.33.0.0/24 dev eth0")  # The default would be refused.
        configure(kube, pods=f"fd00:244::/56,{KUBEADM_RANGE}")
        with started(kube, kube.node("n1")):
            yield kube.node("n1")

    @pytest.fixture(scope="class")
    def weft_kube_of_n2(self, kube):
        with contextlib.ExitStack() as stack:
            yield stack

    def test_first_node_takes_the_range_of_kubeadm(self, n1):
        assert_range(n1, KUBEADM_RANGE, 2)

    def test_second_node_takes_the_range_of_the_ledger(self, kube, weft_kube_of_n2):
        n2 = kube.node("n2")
        configure(kube, proxy="10.200.0.0/16")
        weft_kube_of_n2.enter_context(started(kube, n2))
        assert_range(n2, KUBEADM_RANGE, 2)
        n2.weftctl("status", "--wait", "50")

    def test_annotation_chooses_the_advertised_address(self, kube, n1):
        kube.kubectl("annotate", "node", "n2", "weft/advertise=ExternalIP")
        wait_until(lambda: OUTER in n1.run("bridge", "fdb"), 120, f"n1 sends to {OUTER}")

    def test_restart_without_weft_kube_keeps_both(self, kube, weft_kube_of_n2):
        n2 = kube.node("n2")
        weft_kube_of_n2.close()
        n2.daemons["weftd"].restart()
        assert_range(n2, KUBEADM_RANGE, 2)
        assert OUTER in str(n2.agent.status())
