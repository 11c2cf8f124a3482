# SPDX-License-Identifier: Apache-2.0
"""Two public machines and a home, with default settings: the router between them sees no pod's
packet. route/test_public.py shows that the same capture sees clear text where that is allowed."""

import itertools

import pytest

from wefttest.lines import Cloud, Home, Lines
from wefttest.vm import encrypted

pytestmark = [pytest.mark.slow, pytest.mark.time_limit(900), pytest.mark.kernel("wireguard")]


def assert_all_answer(cluster):
    for source, target in itertools.permutations(cluster.nodes, 2):
        encrypted.wait_reached(source.pods["web"], target.pods["web"].address)


def test_nothing_is_readable_from_the_first_packet_on():
    with Lines(Cloud(), Cloud(), Home(), start=False) as cluster:
        n1, n2, n3 = cluster.nodes
        with encrypted.nothing_readable(cluster.router, card="any"):
            n1.enrol("init")
            for node in (n2, n3):
                node.enrol(*n1.invitation())
            for node in cluster.nodes:
                node.add_pod("web")
            assert_all_answer(cluster)
            for node in cluster.nodes:
                node.agent.restart(kill=True)
            assert_all_answer(cluster)
            for node in cluster.nodes:
                node.agent.wait_code("well", 120)
                assert encrypted.pairs(node) == {"encrypted": 2}
