# SPDX-License-Identifier: Apache-2.0
"""The network between the nodes drops all packets of some kind."""

import pytest

from wefttest.drill import ANY, Expected, drill
from wefttest.drill_lab import in_pair, on_cable
from wefttest.verdicts import TUNNEL

pytestmark = [pytest.mark.slow, pytest.mark.unsanitized, pytest.mark.cores(0.15),
              pytest.mark.time_limit(600)]

ROWS = {
    "pair": (in_pair("drop"), Expected("relayed", within_s=30)),
    # ARP passes. Else the other direction would fail too, at a random time: a second fault.
    "pair_one_way": (in_pair("ether type ip drop")[:1], Expected("relayed", within_s=30)),
    "udp_in": ([f"oifname n2 {TUNNEL} drop"], Expected("unreachable-in", within_s=30)),
    "udp_out": ([f"iifname n2 {TUNNEL} drop"], Expected("unreachable-out", within_s=30)),
    "udp_everywhere": ([f"{TUNNEL} drop"], Expected("all-unreachable", within_s=30, culprit="")),
}


@pytest.mark.parametrize(("rules", "expected"), ROWS.values(), ids=ROWS)
def test_cut(lab, rules, expected):
    drill(lab, expected, lab.switch(*rules))


def test_node_cut_off(lab):
    lab.age()
    drill(lab, Expected("alone", "down", within_s=30), lab.switch(*on_cable("drop")))


def test_port_closed(lab):
    undo = lab.switch("oifname n2 tcp dport 6785 drop")
    lab.restart(lab.n2)
    drill(lab, Expected("port-closed"), undo)


def test_cable_pulled(lab):
    lab.age()
    lab.underlay.ip("link set n2 down")
    drill(lab, Expected(ANY, also="down|no-underlay"), lambda: lab.underlay.ip("link set n2 up"))


def test_link_flaps(lab):
    """The switch's port forwards for three seconds of five."""
    def undo():
        flapping.kill()
        lab.underlay.ip("link set n2 down\nlink set n2 up")
    flapping = lab.underlay.popen("sh", "-c", "while bridge link set dev n2 state 0; do sleep 2; "
                                  "bridge link set dev n2 state 3; sleep 3; done")
    drill(lab, Expected(ANY), undo)
