# SPDX-License-Identifier: Apache-2.0
"""kubeadm init, the unchanged weft.yaml, and kubeadm join; then DNS, a Service and a policy. It
runs with kubeadm's usual pod range, and without one on the oldest Kubernetes that we promise."""


import pytest

from wefttest.kube import kubetest, networks, weft
from wefttest.kube.kubeadm import Kubeadm
from wefttest.layout import RANGE
from wefttest.shared.kube_kubeadm import check_services

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(1200)]


def run_steps():
    for version, pod_range in (("1.34.3", "10.244.0.0/16"), ("1.30.3", "")):
        with kubetest.told(Kubeadm(version, pod_range)) as cluster:
            weft.load_image(cluster)
            weft.install(cluster)
            cluster.join(cluster.node("n2"))
            networks.wait_ready(cluster)
            weft.wait_rolled_out(cluster)
            check_services(cluster, pod_range or RANGE)


def test_kubeadm():
    kubetest.main(run_steps)
