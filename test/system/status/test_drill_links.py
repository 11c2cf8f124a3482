# SPDX-License-Identifier: Apache-2.0
"""Another program changes the links of n2, or removes what the agent has made."""

import pytest

from wefttest import wait_until
from wefttest.drill import ANY, Expected, drill
from wefttest.layout import UNDERLAY

pytestmark = [pytest.mark.slow, pytest.mark.unsanitized, pytest.mark.cores(0.15),
              pytest.mark.time_limit(600)]

# A script, what undoes it if the hint has no command, and what the nodes say.
ROWS = {
    "address_lost": ("ip -4 addr flush dev eth0", f"ip addr add {UNDERLAY}.12/24 dev eth0",
                     Expected(ANY, also="down|no-underlay|no-tunnel")),
    "small_mtu": ("ip link set eth0 mtu 1300", "ip link set eth0 mtu 1500",
                  Expected(ANY, also="mtu|underlay")),
    "forwarding_off": ("sysctl -w net.ipv4.ip_forward=1 net.ipv4.ip_forward=0", "",
                       Expected("well")),
    "veth_down": ("ip link set $veth down", "", Expected("well")),
    "veth_in_a_bridge": ("ip link add br0 up type bridge; ip link set $veth master br0",
                         "ip link del br0", Expected(ANY)),
}


@pytest.mark.parametrize(("script", "undo", "expected"), ROWS.values(), ids=ROWS)
def test_links(lab, script, undo, expected):
    drill(lab, expected, lab.change_host(script, undo))


def test_everything_is_flushed(lab):
    """If the tunnel is deleted while the agent is restoring its routes, the agent rightly reports
    that it cannot add them. An alarm is only false once the tunnel is back."""
    lab.change_host("nft flush ruleset; ip route flush proto 87; ip link del weft-vx")
    wait_until(lambda: "weft-vx" in lab.n2.weft_links(), 10, "the new tunnel")
    drill(lab, Expected("well"))
