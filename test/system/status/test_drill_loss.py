# SPDX-License-Identifier: Apache-2.0
"""The network between the nodes loses some packets."""

import pytest

from wefttest.drill import ANY, Expected, drill
from wefttest.drill_lab import in_pair, on_cable
from wefttest.verdicts import TUNNEL

pytestmark = [pytest.mark.slow, pytest.mark.unsanitized, pytest.mark.cores(0.15),
              pytest.mark.time_limit(600)]

INNER_TCP = f"{TUNNEL} @th,312,8 6"


def lose(percent):
    return f"numgen random mod 100 < {percent} drop"


ROWS = {
    "5_percent": (on_cable(lose(5)), Expected("packet-loss")),
    "30_percent": (on_cable(lose(30)), Expected("packet-loss", within_s=20)),
    # By chance the direct path may lose 32 echoes in a row, while a relay delivers a few.
    "70_percent": (on_cable(lose(70)), Expected(ANY, also="down|leader-missing|relayed")),
    "5_percent_one_way": (in_pair(lose(5))[:1], Expected("packet-loss")),
    "30_percent_in_a_pair": (in_pair(lose(30)), Expected("packet-loss|relayed", within_s=20)),
    # A bad cable hits long frames. Few probes are long, so one pair may notice that before the
    # others do, and try a relay whose link is no better.
    "long_frames": (on_cable(f"meta length gt 1000 {lose(40)}"), Expected(ANY, also="relayed")),
    # A bundle chooses its link by the source port.
    "dead_link_in_a_bundle": (on_cable(f"{TUNNEL} udp sport & 3 == 1 drop"),
                              Expected("packet-loss")),
    # A veth has no offload to break, so the switch drops what a wrong checksum would.
    "tcp": ([f"iifname n2 {INNER_TCP} drop"], Expected("tcp-lost")),
    "tcp_data": ([f"iifname n2 {INNER_TCP} meta length gt 1000 drop"], Expected("tcp-lost")),
    "mtu_hole": (on_cable("meta length gt 1400 drop"), Expected("mtu")),
}


@pytest.mark.parametrize(("rules", "expected"), ROWS.values(), ids=ROWS)
def test_loss(lab, rules, expected):
    drill(lab, expected, lab.switch(*rules))
