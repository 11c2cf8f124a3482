# SPDX-License-Identifier: Apache-2.0
"""IPv6 as homes have it: a global address on the card, behind the router's firewall."""

import pytest

from wefttest import lines
from wefttest.lines import SYMMETRIC, Cloud, Home, Lines
from wefttest.vm import encrypted

pytestmark = [pytest.mark.slow, pytest.mark.time_limit(600), pytest.mark.kernel("wireguard")]


def wait_direct_over_ipv6(a, b):
    lines.wait_direct(a, b)
    assert lines.endpoint_of(a.node, b.node) == b.node.address6
    assert lines.endpoint_of(b.node, a.node) == a.node.address6
    lines.wait_all_answer([a, b])


@pytest.mark.story
class TestDualStack:
    """n2 and n3 join over IPv4, with which they could never be direct."""

    @pytest.fixture(scope="class")
    def net(self):
        encrypted.skip_without_wg()
        both = Home(nat=SYMMETRIC, ipv6=True)
        with Lines(Cloud(ipv6=True), both, both, Home(), Cloud(ipv4=False, ipv6=True),
                   start=False) as made:
            made.found()
            for node in made.nodes[1:3]:
                made.join(node)
            yield made

    @pytest.fixture(scope="class")
    def pods(self, net):
        return [node.add_pod("web") for node in net.nodes[:3]]

    def test_homes_are_direct_whatever_their_ipv4(self, net, pods):
        wait_direct_over_ipv6(*pods[1:])
        lines.wait_well(net.nodes[:3])

    def test_direct_path_follows_a_new_prefix(self, net, pods):
        net.nodes[2].site.change_address()
        wait_direct_over_ipv6(*pods[1:])

    def test_nodes_without_a_common_family_meet_through_one_that_has_both(self, net, pods):
        for node in net.nodes[3:]:
            net.join(node)
        only4, only6 = (node.add_pod("web") for node in net.nodes[3:])
        lines.wait_all_answer([*pods, only4, only6])
        lines.wait_relayed(only4, only6, net.nodes[0])
        lines.assert_stay_well(net.nodes)


def test_firewalls_of_homes_are_no_fault_without_ipv4():
    encrypted.skip_without_wg()
    home = Home(ipv4=False, ipv6=True)
    with Lines(Cloud(ipv4=False, ipv6=True), home, home) as net:
        pods = net.attach_pods(1)
        lines.wait_all_answer(pods)
        wait_direct_over_ipv6(*pods[1:])
        lines.assert_stay_well(net.nodes)
