# SPDX-License-Identifier: Apache-2.0
"""What homes need their cloud machine for. n2 has a symmetric NAT, so n1 relays between it and n3.
Then n4 joins, whose full cone every home reaches directly, so that it could relay too, and n5,
which is like n2. At the end n1 is switched off, and returns."""

import contextlib
import itertools
import select

import pytest

from wefttest import NotYet, lines, names, traffic, wait_until
from wefttest.lines import FULL_CONE, SYMMETRIC, Cloud, Home, Lines
from wefttest.services import add_engine
from wefttest.verdicts import path_of
from wefttest.vm import encrypted

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(600),
              pytest.mark.kernel("wireguard")]


@pytest.fixture(scope="module")
def net():
    encrypted.skip_without_wg()
    with Lines(Cloud(one_to_one=True), Home(nat=SYMMETRIC), Home(), Home(nat=FULL_CONE),
               Home(nat=SYMMETRIC), start=False) as made:
        made.found()
        for node in made.nodes[1:3]:
            made.join(node)
        yield made


def start_container(node, stem):
    return names.add_container(node, f"{stem}-{node.name}", "shop")


def web(node):
    return node.pods[f"web-{node.name}"]


def wait_reached_by_name(*pods):
    for a, b in itertools.permutations(pods, 2):
        names.wait_answer(a, b.name, [b.address])
        traffic.wait_open(traffic.Dial(a, b))


def assert_no_pod_reaches_an_agent(nodes):
    """The same port of another pod shows that a connection has had the time to succeed."""
    dials = [traffic.Dial(web(a), b, "tcp/6785", b.overlay_address())
             for a, b in itertools.product(nodes, nodes)]
    with contextlib.ExitStack() as stack:
        tries = {stack.enter_context(dial.start()): dial for dial in dials}
        traffic.assert_verdicts(allowed=[traffic.Dial(web(a), web(b), "tcp/6785")
                                         for a, b in itertools.permutations(nodes, 2)])
        assert [tries[sock].name for sock in select.select([], tries, [], 0)[1]
                if tries[sock].outcome(sock) is traffic.Outcome.OPEN] == []


def test_pod_reaches_no_agent_through_the_tunnel(net):
    lines.wait_all_answer([start_container(node, "web") for node in net.nodes[:3]])
    assert_no_pod_reaches_an_agent(net.nodes[:3])


def test_idle_home_uses_a_gigabyte_a_month(net):
    n1, n2, n3, *_ = net.nodes
    lines.wait_relayed(web(n2), web(n3), n1)
    lines.assert_idles(n2.site.line_bytes, n3.site.line_bytes, most=400)


def test_public_node_relays_although_a_home_could(net):
    n1, n2, n3, n4, n5 = net.nodes
    for node in n4, n5:
        net.join(node)
        start_container(node, "web")
    for node in n2, n3, n5:
        lines.wait_direct(web(node), web(n4))
    for a, b in itertools.combinations((n2, n3, n5), 2):
        lines.wait_relayed(web(a), web(b), n1)


def test_homes_keep_their_names_without_the_public_node(net):
    n1, _, n3, n4, _ = net.nodes
    wait_reached_by_name(web(n3), web(n4))
    net.power_off(n1)
    for node in n3, n4:
        wait_until(lambda node=node: (row := path_of(node, n1)).get("state", "alive") != "alive"
                   or NotYet(str(row)), 90, f"{node.name} to miss n1", poll_s=1)
    wait_reached_by_name(web(n3), web(n4))


def test_status_names_the_missing_public_node(net):
    for node in net.nodes[1:]:
        node.agent.wait_code("no-public-node")
        assert node.agent.wait_fault("no-public-node")["node"] == "n1"


def test_home_relays_while_no_public_node_can(net):
    _, n2, n3, n4, _ = net.nodes
    lines.wait_relayed(web(n2), web(n3), n4)
    lines.wait_all_answer([web(n2), web(n3)])


def test_new_container_is_reached_by_name_without_the_public_node(net):
    _, _, n3, n4, _ = net.nodes
    wait_reached_by_name(start_container(n3, "late"), web(n4))


def test_agents_restart_without_the_public_node(net):
    """Old names may outlive an agent, so only a new one shows that the agents talk again."""
    _, _, n3, n4, _ = net.nodes
    for node, other in (n3, n4), (n4, n3):
        node.agent.restart()
        wait_reached_by_name(web(node), web(other), start_container(other, "later"))


def test_pod_reaches_no_agent_while_the_agents_use_the_tunnel(net):
    assert_no_pod_reaches_an_agent(net.nodes[2:4])


def test_container_of_a_bridge_cannot_dial_as_its_node(net):
    """The host masquerades it, so it has the only source address that the other node accepts. It
    dials that node directly, and through another program's DNAT rule."""
    _, _, n3, n4, _ = net.nodes
    container, service = add_engine(n3), "10.96.0.1"
    n3.nft(f"""table ip proxy {{ chain services {{
        type nat hook prerouting priority dstnat; ip daddr {service} dnat to {n4.overlay_address()}
    }}; }}""")
    own, direct, translated = (traffic.Dial(place, n4, "tcp/6785", address) for place, address in (
        (n3, n4.overlay_address()), (container, n4.overlay_address()), (container, service)))
    with direct.start() as first, translated.start() as second, own.start() as allowed:
        assert select.select([], [allowed], [], 30)[1]
        assert own.outcome(allowed) is traffic.Outcome.OPEN
        assert not select.select([], [first, second], [], traffic.GRACE_S)[1]


def test_public_node_relays_again_when_it_returns(net):
    n1, n2, n3, *_ = net.nodes
    net.power_on(n1)
    n1.agent.restart()
    n1.agent.wait_first_pass()
    lines.wait_relayed(web(n2), web(n3), n1)
    lines.wait_all_answer([web(n2), web(n3)])
