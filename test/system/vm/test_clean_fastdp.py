# SPDX-License-Identifier: Apache-2.0
"""weftctl migrate clean on a kernel that has Open vSwitch and ESP. No Weave runs here: the
test makes a datapath and IPsec states as Weave's source does. Those of others stay."""

import pytest

from wefttest import Cluster, step, traffic
from wefttest.agent import NET_ADMIN
from wefttest.vm import ovs

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(900),
              pytest.mark.kernel("openvswitch", "esp")]

HERE, PEER, OTHER = "192.0.2.1", "192.0.2.2", "192.0.2.9"


def state(source, destination, spi, more=""):
    return (f"xfrm state add src {source} dst {destination} proto esp spi {spi} mode transport "
            f"replay-window 256 flag esn aead rfc4106(gcm(aes)) 0x{'ab' * 36} 128 {more}\n")


def world(node):
    return node.run("ip", "-batch", "-", stdin="link\nxfrm state\nxfrm policy\n")


def must_restore(node, before, *removed):
    done = node.run(*NET_ADMIN, "weftctl", "migrate", "clean", check=False)
    assert (
        done.returncode == 0 and all(f"{words} -> removed" in done.stderr for words in removed)), (
        f"cleaning ends with {done.returncode} after\n{done.stderr}")
    assert world(node) == before, "links and IPsec"
    step(f"removed: {', '.join(removed)}")


def play(node):
    node.ip(state(HERE, PEER, 1, "reqid 7") + state(HERE, OTHER, 2))
    before = world(node)
    node.ip(f"""link add weave type bridge
        link add vethwe-bridge master weave type veth peer name vethwe-datapath
        xfrm policy add src {HERE} dst {PEER} proto udp dir out mark 0x20000 mask 0x20000 \
            tmpl src {HERE} dst {PEER} proto esp spi 16 mode transport
        """ + state(HERE, PEER, 16) + state(PEER, HERE, 32))
    ovs.add_datapath("datapath", "netdev:vethwe-datapath", "vxlan:vxlan-6784")
    must_restore(node, before, "Open vSwitch datapath datapath",
                 f"0x00000010 from {HERE} to {PEER}", f"0x00000020 from {PEER} to {HERE}")

    ovs.add_datapath("ovs-system", "internal:datapath")  # as `ovs-vsctl add-br datapath` does
    before = world(node)
    ovs.add_datapath("weave", "vxlan:vxlan-6784")  # weaver --no-bridged-fastdp
    must_restore(node, before, "Open vSwitch datapath weave")


def test_clean_fastdp():
    with Cluster(1, start=False) as rig, traffic.inside(rig.nodes[0]):
        play(rig.nodes[0])
