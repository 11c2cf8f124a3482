# SPDX-License-Identifier: Apache-2.0
"""A kernel that lacks what one feature needs loses only that feature, and status names it."""

import re

import pytest

from wefttest import access, dual, traffic
from wefttest.front import wait_seen
from wefttest.layout import OUTSIDE
from wefttest.names import add_container
from wefttest.traffic import Dial
from wefttest.vm import modules

pytestmark = [pytest.mark.slow, pytest.mark.time_limit(900),
              pytest.mark.guest(without=("nft_reject_inet", "nft_dup_netdev"))]


def publish(node):
    return node.weftctl("publish", "25,25/udp", "mail", "--network=shop", check=False)


def command_for(feature, text):
    return re.search(f"lacks a module for {feature}; try '(.*?)'", " ".join(text.split()))[1]


def test_other_features_work_until_the_modules_are_loaded():
    with dual.DualCluster(2, default_via="eth0") as rig:
        n1, n2 = rig.nodes
        mail, near = add_container(n2, "mail", "shop"), add_container(n1, "near", "shop")
        n1.weftctl("route", "add", "default", "via", "n1", "--network=shop")
        n1.weftctl("multicast", "on", "--network=shop")
        commands = [command_for("published ports", publish(n1).stderr),
                    command_for("multicast", n1.agent.wait_code("access")["faults"][0]["why"])]
        wait_seen(mail, OUTSIDE, 445, rig.outside, n1.address)
        traffic.wait_open(Dial(mail, near))
        modules.withhold()
        for command in commands:
            n1.run("sh", "-c", command)
        n1.agent.wait_code("well")
        assert publish(n1).returncode == 0
        wait_seen(rig.outside, n1.address, 25, mail, OUTSIDE)
        with access.join(near) as listener:
            access.wait_heard(mail, listener)
