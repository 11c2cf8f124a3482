# SPDX-License-Identifier: Apache-2.0
"""Network policy on a real cluster (enforcement.py), with kube-proxy in iptables mode."""

import pytest

from wefttest.kube import enforcement, kubetest

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(1200)]


def test_policy_iptables():
    kubetest.main(lambda: enforcement.run("iptables"))
