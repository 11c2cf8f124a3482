# SPDX-License-Identifier: Apache-2.0
"""No rented machine. The router of one home forwards Weft's ports to n1, and n2 is beside n1. The
homes of n3 and n4 join by that home's name, and need n1 as their relay."""

import pytest

from wefttest import lines
from wefttest.lines import PPPOE, SYMMETRIC, Home, Lines
from wefttest.verdicts import wait_path
from wefttest.vm import encrypted

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(600),
              pytest.mark.kernel("wireguard")]

NAME = "home.example"


@pytest.fixture(scope="module")
def net():
    encrypted.skip_without_wg()
    with Lines(Home(forwards_ports=True, machines=2, mtu=PPPOE), Home(), Home(nat=SYMMETRIC),
               start=False) as made:
        n1, n2, n3, n4 = made.nodes
        made.point(NAME, n1.site.public)
        made.found()
        made.join(n2)
        for node in n3, n4:
            made.join(node, NAME)
        yield made


@pytest.fixture(scope="module")
def pods(net):
    return net.attach_pods(1)


def test_all_pairs_work_through_one_forwarded_port(net, pods):
    lines.wait_all_answer(pods)
    lines.wait_well(net.nodes)


def test_all_pairs_return_after_a_new_address(net, pods):
    """Both nodes of the home send to the others, and could race for the forwarded port's mapping.
    Here n2 would always win, because the router serves n1 only once n2 has missed its peers."""
    n1, n2, n3, _ = net.nodes
    router = n1.site.router
    router.nft(f"""table ip slow {{ chain forward {{ type filter hook forward priority -1
                   ip saddr {n1.address} drop; }}; }}""")
    n1.site.change_address()
    with lines.in_use(*((pods[1], pod.address) for pod in pods[2:])):
        wait_path(n2, n3, "silent")
    router.nft("delete table ip slow")
    net.point(NAME, n1.site.public)
    lines.wait_all_answer(pods)
    lines.assert_stay_well(net.nodes)
