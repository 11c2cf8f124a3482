# SPDX-License-Identifier: Apache-2.0
"""Checks all that Kubernetes wants of a network with Weft on a real cluster, kube-proxy in both of
its modes. In the second it is also told of a pod range that is not Weft's, as on a cluster that
was made for another network."""

import pytest

from wefttest import step
from wefttest.kube import components, kubetest
from wefttest.kube.suite import CHECKS, Suite

pytestmark = [pytest.mark.root, pytest.mark.slow]


def run_steps(with_ebpf=False):
    with kubetest.weft_cluster(with_ebpf=with_ebpf) as cluster:
        suite = Suite(cluster)
        suite.install()
        step("CoreDNS and the workloads are ready")
        for what, check, _ in CHECKS:
            suite.check(what, check, suite)
        cluster.switch_proxy("nftables", components.POD_RANGE)
        suite.wait_services()
        step("kube-proxy in nftables mode")
        for what, check, proxied in CHECKS:
            if proxied:
                suite.check(f"nftables: {what}", check, suite)
        suite.end()


def test_network():
    kubetest.main(run_steps)


@pytest.mark.slow
@pytest.mark.time_limit(400)
def test_network_ebpf():
    kubetest.main(lambda: run_steps(with_ebpf=True))
