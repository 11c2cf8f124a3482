# SPDX-License-Identifier: Apache-2.0
"""The checks of kube-network, on a network without any agent: when they fail here too, it is the
cluster's fault and not Weft's."""

import pytest

from wefttest.kube import kubetest, networks
from wefttest.kube.kubernetes import Kubernetes
from wefttest.kube.suite import CHECKS, Suite

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(400)]


def run_steps():
    for mode in ("iptables", "nftables"):
        with Kubernetes(3, mode) as cluster:
            networks.static(cluster)
            suite = Suite(cluster)
            suite.install()
            for what, check, _ in CHECKS:
                suite.check(what, check, suite)
            suite.end()


def test_static():
    kubetest.main(run_steps)
