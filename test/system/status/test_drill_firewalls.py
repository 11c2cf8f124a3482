# SPDX-License-Identifier: Apache-2.0
"""Another program changes the firewall of n2."""

import pytest

from wefttest.drill import ANY, Expected, drill

pytestmark = [pytest.mark.slow, pytest.mark.unsanitized, pytest.mark.cores(0.15),
              pytest.mark.time_limit(600)]

DROPS = {
    "tunnel_in": ("iptables", "INPUT -p udp --dport 6785 -j DROP", Expected("udp-blocked")),
    "tunnel_out": ("iptables-legacy", "OUTPUT -p udp --dport 6785 -j DROP",
                   Expected("udp-blocked")),
    "forward": ("iptables", "FORWARD -j REJECT", Expected(ANY, also="firewall")),
    "forward_tcp": ("iptables", "FORWARD -p tcp -j DROP", Expected(ANY, also="firewall")),
    "bogons": ("iptables", "PREROUTING -t raw -s 10.0.0.0/8 -j DROP",
               Expected("firewall", also="udp-blocked")),
    "veths": ("iptables", "PREROUTING -t mangle -i wf+ -j DROP", Expected(ANY, also="firewall")),
    "one_pod": ("iptables", "FORWARD -s $pod -j DROP", Expected("firewall")),
}
HARMLESS = {
    "only_wefts_ports": "iptables -A INPUT -m conntrack --ctstate ESTABLISHED -j ACCEPT\n"
                        "for p in tcp udp; do iptables -A INPUT -p $p --dport 6785 -j ACCEPT\n"
                        "done; iptables -P INPUT DROP",
    "forward_policy": "iptables -P FORWARD DROP",
}


@pytest.mark.parametrize(("program", "rule", "expected"), DROPS.values(), ids=DROPS)
def test_rule_that_drops(lab, program, rule, expected):
    drill(lab, expected, lab.change_host(f"{program} -I {rule}", f"{program} -D {rule}"))


@pytest.mark.parametrize("script", HARMLESS.values(), ids=HARMLESS)
def test_harmless_firewall(lab, script):
    lab.change_host(script)
    drill(lab, Expected("well"))
