# SPDX-License-Identifier: Apache-2.0
"""weftctl migrate clean on a kernel that has Open vSwitch. No Weave runs here: the test makes a
datapath as Weave's source does. Those of others stay."""

import pytest

from wefttest import Cluster, step, traffic
from wefttest.agent import NET_ADMIN
from wefttest.vm import ovs

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(900),
              pytest.mark.kernel("openvswitch")]


def world(node):
    return node.run("ip", "link")


def must_restore(node, before, *removed):
    done = node.run(*NET_ADMIN, "weftctl", "migrate", "clean", check=False)
    assert (
        done.returncode == 0 and all(f"{words} -> removed" in done.stderr for words in removed)), (
        f"cleaning ends with {done.returncode} after\n{done.stderr}")
    assert world(node) == before, "links"
    step(f"removed: {', '.join(removed)}")


def play(node):
    before = world(node)
    node.ip("""link add weave type bridge
        link add vethwe-bridge master weave type veth peer name vethwe-datapath""")
    ovs.add_datapath("datapath", "netdev:vethwe-datapath", "vxlan:vxlan-6784")
    must_restore(node, before, "Open vSwitch datapath datapath")

    ovs.add_datapath("ovs-system", "internal:datapath")  # as `ovs-vsctl add-br datapath` does
    before = world(node)
    ovs.add_datapath("weave", "vxlan:vxlan-6784")  # weaver --no-bridged-fastdp
    must_restore(node, before, "Open vSwitch datapath weave")


def test_clean_fastdp():
    with Cluster(1, start=False) as rig, traffic.inside(rig.nodes[0]):
        play(rig.nodes[0])
