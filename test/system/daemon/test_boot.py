# SPDX-License-Identifier: Apache-2.0
"""A member boots into surroundings that have changed, and a container runtime that never retries
starts its containers at once. test/system/journey/test_power_cut.py does so with real runtimes."""

import pytest

from wefttest import Cluster, names
from wefttest.addresses import assert_unique, reach
from wefttest.layout import SECRET

pytestmark = pytest.mark.cores(0.25)

# What a Docker host has when its DHCP client gets no answer.
NO_LEASE = """addr flush dev eth0
              addr flush dev eth1
              addr add 169.254.7.7/16 dev eth0 scope global
              route add default dev eth0
              link add docker0 up type bridge
              addr add 172.17.0.1/16 dev docker0"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(2) as made:
        made.wait_connected()
        yield made


def boot(cluster, node, commands):
    """The agent has to find its address by itself."""
    node.agent.stop()
    cluster.power_off(node)
    cluster.power_on(node)
    node.ip(commands)
    node.agent.start("--name", node.name, "--secret-file", SECRET,
                     "--peer", cluster.nodes[0].address)
    node.agent.wait_listening()


def test_containers_start_without_an_address(cluster):
    n1, n2 = cluster.nodes
    far = names.add_container(n1, "far", "shop")
    n2.ip("link set eth0 mtu 1400")
    n2.agent.wait_status(lambda status: status["mtu"] == 1350, "the new MTU")
    boot(cluster, n2, f"link set eth0 mtu 1400\n{NO_LEASE}")
    web, db = (names.add_container(n2, name, "shop") for name in ("web", "db"))
    assert web.link("eth0")["mtu"] == 1350
    names.wait_answer(web, "db", [db.address])
    reach(web, db)
    assert n2.agent.status()["code"] == "no-underlay"

    n2.ip(f"addr flush dev eth0\naddr add {n2.address}/24 dev eth0")
    names.wait_answer(far, "db", [db.address])
    reach(far, db)
    reach(web, far)
    n2.agent.wait_code("well")
    assert_unique(cluster.nodes)


def test_member_runs_beside_a_bridge_in_the_range(cluster, screen):
    n1, n2 = cluster.nodes
    # The nodes' blocks lie at random in the range.
    used = {node.overlay_address().split(".")[1] for node in cluster.nodes}
    prefix = "10.{}.42.".format(min({"40", "41", "42"} - used))
    bridge = f"link add br-vpn up type bridge\naddr add {prefix}1/24 dev br-vpn"
    n2.ip(bridge)
    screen(n2.agent.wait_warning("overlap", "br-vpn").replace(prefix, "10.42.42."))
    n2.agent.restart()
    n2.agent.wait_warning("overlap", "br-vpn")
    boot(cluster, n2, bridge)
    reach(n2.add_pod("beside"), n1.add_pod("other"))
    n2.agent.wait_warning("overlap", "br-vpn")
    n2.agent.wait_log(f"{prefix}0/24 on br-vpn")
    n2.ip("link del br-vpn")
    n2.agent.wait_status(lambda _: not n2.agent.warnings("overlap"), "the warning to go",
                         seconds=30)  # sooner than the periodic audit
