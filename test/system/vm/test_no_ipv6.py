# SPDX-License-Identifier: Apache-2.0
"""On a kernel that was booted without IPv6, --families v4,v6 is a named state, and IPv4 works."""

import pytest

from wefttest import Cluster, dual, traffic
from wefttest.agent import CONFINE
from wefttest.layout import OUTSIDE, TOOLS

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(900),
              pytest.mark.guest(boot="ipv6.disable=1")]


def test_no_ipv6():
    with Cluster(1, dual.FLAGS) as cluster:
        node, = cluster.nodes
        dual.wait_warning(node, "boot without ipv6.disable=1")
        one, other = cluster.attach_pods(2)
        assert not one.address6, "a pod has an IPv6 address"
        traffic.assert_all_answer([(one, other.address, other.name), (one, OUTSIDE, "the outside")])
        one.remove()
        assert node.agent.status()["kernel"]["failed"] == 0, "failed kernel objects"
        node.agent.stop()
        node.run(*CONFINE, f"{TOOLS}/weftd", "--reset")
