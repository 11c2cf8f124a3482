# SPDX-License-Identifier: Apache-2.0
"""One visitor tries to fill the conntrack tables, which have this machine's real size."""

import pytest

from wefttest import NotYet, break_in, traffic, wait_until
from wefttest.layout import BEYOND, OUTSIDE

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(900)]

FLOODER, FIRST, PORTS = f"{BEYOND}.66", 7000, 40
# A program that makes its own packets must keep its kernel from resetting them.
NO_RESETS = f"""table ip flooder {{ chain out {{
    type filter hook output priority 0; ip saddr {FLOODER} tcp flags rst drop; }}; }}"""


@pytest.fixture(scope="module")
def estate():
    with break_in.OnOneLan() as made:
        made.build()
        made.most = int(made.cloud.sysctl("net/netfilter/nf_conntrack_max"))
        if made.most > 300000:
            pytest.skip("this machine's conntrack table is too large to fill")
        made.cloud.weftctl("publish", f"{FIRST}-{FIRST + PORTS}", "web", "--network=site")
        made.visitor.ip(f"addr add {FLOODER}/24 dev eth0")
        made.visitor.nft(NO_RESETS)
        for port in range(FIRST, FIRST + PORTS):
            made.enter_context(traffic.listen(made.web, False, "tcp", port))
        with traffic.listen(made.web, False, "tcp", FIRST + PORTS) as server:
            wait_until(lambda: traffic.connect(made.visitor, made.public, FIRST + PORTS, server),
                       60, "the ports")
        yield made


def entries(node):
    return int(node.sysctl("net/netfilter/nf_conntrack_count"))


def flood(estate, first_port, share):
    """The last ACK ends at the home's host, and so counts on both nodes."""
    estate.visitor.run(*traffic.python("half_open"), FLOODER, estate.public, first_port,
                       int(estate.most * share), 3, timeout_s=600)


def test_busy_source_is_left_alone_while_there_is_room(estate):
    flood(estate, FIRST, 0.6)
    for node in estate.cloud, estate.home:
        node.weftctl("doctor", check=False)
        assert entries(node) > estate.most * 0.55 and not node.agent.warnings("flood")


def test_source_that_fills_the_table_is_shut_out_and_named(estate):
    flood(estate, FIRST + 10, 0.6)
    nodes = estate.cloud, estate.home
    wait_until(lambda: any(node.agent.warnings("flood") for node in nodes), 60, "a warning")
    for node in nodes:
        wait_until(lambda node=node: entries(node) < estate.most * 0.8 or NotYet(entries(node)), 60,
                   f"room in the table of {node.name}")
        assert all(FLOODER in str(warning) for warning in node.agent.warnings("flood"))
        assert "conntrack-full" not in node.agent.fault_codes()
    before = entries(estate.home)
    flood(estate, FIRST + 20, 0.6)
    assert entries(estate.home) < before + 1000
    estate.wait_served()
    with traffic.listen(estate.cloud, False, "tcp", 22) as ssh:
        for _ in range(20):
            assert traffic.connect(estate.visitor, estate.public, 22, ssh) == OUTSIDE
