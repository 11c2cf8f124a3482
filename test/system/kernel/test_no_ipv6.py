# SPDX-License-Identifier: Apache-2.0
"""On a kernel that was booted without IPv6, --families v4,v6 is a named state, and IPv4 works."""

import pytest

from wefttest import Cluster, dual, traffic
from wefttest.agent import CONFINE
from wefttest.layout import OUTSIDE, TOOLS

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.guest(boot="ipv6.disable=1")]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(1, dual.FLAGS) as made:
        yield made


def test_status_names_the_boot_option(cluster):
    dual.wait_named(cluster.nodes[0], "ipv6.disable=1")


def test_pods_work_with_ipv4_alone(cluster):
    one, other = cluster.attach_pods(2)
    assert not one.address6
    traffic.assert_all_answer([(one, other.address, other.name), (one, OUTSIDE, "the outside")])
    one.remove()
    assert one.node.agent.status()["kernel"]["failed"] == 0


def test_reset_succeeds(cluster):
    node, = cluster.nodes
    node.agent.stop()
    node.run(*CONFINE, f"{TOOLS}/weftd", "--reset")
