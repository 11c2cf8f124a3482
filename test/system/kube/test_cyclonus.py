# SPDX-License-Identifier: Apache-2.0
"""The generated policies of cyclonus (cyclonus.py). kube-proxy is in nftables mode, because
kube-netpol has the other; WEFT_PROXY=iptables changes that."""

import os

import pytest

from wefttest.kube import cyclonus, kubetest

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(1500)]


def test_cyclonus():
    kubetest.main(lambda: cyclonus.run(os.environ.get("WEFT_PROXY", "nftables")))
