# SPDX-License-Identifier: Apache-2.0
"""Kubernetes' own tests of NetworkPolicy (netpol.py). kube-proxy is in iptables mode, because
kube-cyclonus has the other; WEFT_PROXY=nftables changes that."""

import os

import pytest

from wefttest.kube import kubetest, netpol

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(3000)]


def test_netpol():
    kubetest.main(lambda: netpol.run(os.environ.get("WEFT_PROXY", "iptables")))
