# SPDX-License-Identifier: Apache-2.0
"""A cloud machine, a home on PPPoE and a home on DS-Lite. The two homes are direct until the
internet between them fails. At the end a home joins whose line is smaller, and drops fragments."""

import itertools
import time

import pytest

from wefttest import lines, mtu, step, traffic
from wefttest.lines import DS_LITE, PPPOE, Cloud, Home, Lines
from wefttest.vm import encrypted

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(600),
              pytest.mark.kernel("wireguard")]

CLOUD, DSL, LITE = range(3)
N_PACKETS = 100


@pytest.fixture(scope="module")
def net():
    encrypted.skip_without_wg()
    with Lines(Cloud(), Home(mtu=PPPOE), DS_LITE, Home(mtu=1400, drops_fragments=True),
               start=False) as made:
        made.found()
        for node in made.nodes[1:3]:
            made.join(node)
        yield made


@pytest.fixture(scope="module")
def pods(net):
    made = [node.add_pod("web") for node in net.nodes[:3]]
    lines.wait_all_answer(made)
    return made


def exchange_full_packets(a, b):
    """By TCP and by UDP, in both directions, and as large as the pods' own cards allow."""
    mtu.forget_paths(a, b)
    size, ask = a.link("eth0")["mtu"], (b.address, mtu.PORT)
    server = traffic.start_server(b, "large", mtu.PORT)
    try:
        a.run(*traffic.python("large"), "tcp", *ask, N_PACKETS * size)
        a.run(*traffic.python("large"), "udp", *ask, *[size - mtu.HEADERS["udp"]] * N_PACKETS)
    finally:
        traffic.stop(server)


def assert_no_fragments(net, a, b):
    """What a provider's router splits on its way to a home never shows at the cloud machine."""
    before = [site.fragments() for site in net.sites]
    exchange_full_packets(a, b)
    found = {site.name: site.fragments() - old for site, old in zip(net.sites, before)}
    assert not any(found.values()), f"fragments on the lines: {found}"


@pytest.mark.parametrize("a, b", [(DSL, CLOUD), (LITE, CLOUD), (DSL, LITE)],
                         ids=["pppoe", "ds_lite", "between_homes"])
def test_direct_path_has_no_fragments(net, pods, a, b):
    lines.wait_direct(pods[a], pods[b])
    assert_no_fragments(net, pods[a], pods[b])


def test_common_lines_are_no_fault(pods):
    lines.wait_well(pod.node for pod in pods)


def test_rested_pair_connects_although_its_direct_path_has_died(net, pods):
    """The story rest-first-connection limits how long that may take, in virtual time."""
    _, dsl, lite = pods
    lines.wait_direct(dsl, lite)
    lines.wait_rest(dsl.node.site.line_bytes, lite.node.site.line_bytes, most=400)
    assert lines.is_direct(dsl.node, lite.node)
    net.cut_between((dsl.node.site, lite.node.site))
    begun = time.monotonic()
    traffic.assert_verdicts(allowed=[traffic.Dial(dsl, lite)])
    step(f"connected after {time.monotonic() - begun:.1f} s")


def test_relayed_path_has_no_fragments(net, pods):
    cloud, dsl, lite = pods
    net.cut_between((dsl.node.site, lite.node.site))
    lines.wait_relayed(dsl, lite, cloud.node)
    assert_no_fragments(net, dsl, lite)


def test_smaller_line_that_drops_fragments_carries_traffic(net, pods):
    net.cut_between()
    net.join(net.nodes[3])
    small = net.nodes[3].add_pod("web")
    for pod in pods[CLOUD], pods[DSL]:
        for a, b in itertools.permutations((small, pod)):
            encrypted.wait_reached(a, b.address, f"-s{lines.ETHERNET}")
        exchange_full_packets(small, pod)


def test_smaller_line_is_no_fault(net):
    lines.assert_stay_well(net.nodes)
