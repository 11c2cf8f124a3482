# SPDX-License-Identifier: Apache-2.0
"""weftctl migrate clean on a kernel that has Open vSwitch. No Weave runs here: the test makes a
datapath as Weave's source does. Those of others stay."""

import pytest

from wefttest import Cluster, traffic
from wefttest.agent import NET_ADMIN
from wefttest.vm import ovs

pytestmark = [pytest.mark.slow, pytest.mark.kernel("openvswitch")]


@pytest.fixture
def node():
    """The test's own thread is in this node's network, where ovs.py then works."""
    with Cluster(1, start=False) as cluster, traffic.inside(cluster.nodes[0]):
        yield cluster.nodes[0]


def clean(node):
    """Returns the log."""
    done = node.run(*NET_ADMIN, "weftctl", "migrate", "clean", check=False)
    assert done.returncode == 0, done.stderr
    return done.stderr


def test_bridged_datapath_is_removed(node):
    before = node.run("ip", "link")
    node.ip("""link add weave type bridge
        link add vethwe-bridge master weave type veth peer name vethwe-datapath""")
    ovs.add_datapath("datapath", "netdev:vethwe-datapath", "vxlan:vxlan-6784")
    assert "datapath datapath" in clean(node)
    assert node.run("ip", "link") == before


def test_unbridged_datapath_is_removed_and_a_foreign_one_stays(node):
    ovs.add_datapath("ovs-system", "internal:datapath")  # as `ovs-vsctl add-br datapath` does
    before = node.run("ip", "link")
    ovs.add_datapath("weave", "vxlan:vxlan-6784")  # weaver --no-bridged-fastdp
    assert "datapath weave" in clean(node)
    assert node.run("ip", "link") == before
