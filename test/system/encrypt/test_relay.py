# SPDX-License-Identifier: Apache-2.0
"""An encrypted pair is cut, and goes on by WireGuard inside WireGuard. The relay can neither read
nor forge its packets, and nothing goes in clear."""

import pytest

from wefttest import Cluster, traffic, wait_until
from wefttest.policies import assert_ruleset_parses
from wefttest.relays import both, carried_bytes, cut, restart_together, under_stream, wait_relays
from wefttest.verdicts import wait_whole
from wefttest.vm import encrypted

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(900),
              pytest.mark.kernel("wireguard")]

RATE_HZ = 40


@pytest.fixture(scope="module")
def cluster():
    """n1 will be the relay of n2 and n3."""
    encrypted.skip_without_wg()
    with Cluster(3, ["--encrypt=all"]) as made:
        yield made


@pytest.fixture(scope="module")
def pods(cluster):
    """Those of n2 and n3. One tcpdump watches n2 until the end."""
    made = cluster.attach_pods(1)
    encrypted.wait_sealed(made)
    wait_whole(cluster.nodes)
    with encrypted.nothing_readable(cluster.nodes[1]):
        yield made[1:]


def counter_of(place, name):
    return place.json("nstat", "-asjz", name)["kernel"][name]


def test_cut_pair_gets_a_relay(cluster, pods):
    _, n2, n3 = cluster.nodes
    under_stream(*pods, "a cut", lambda: cut(cluster, *both(n2, n3)), rate=RATE_HZ)
    wait_relays(n2, n3, True)


def test_relay_carries_large_packets_that_it_cannot_read(cluster, pods):
    relay, (a, b) = cluster.nodes[0], pods
    relay.nft(f"""table ip spy {{ counter pods {{ }}; chain seen {{
        type filter hook prerouting priority -500
        ip saddr {a.address} counter name pods; }}; }}""")
    fragments = counter_of(a.node, "IpFragCreates")
    server = traffic.start_server(b, "tcp", "b", 7100)
    traffic.ask(a, b.address, 7100, 1 << 18)
    traffic.stop(server)
    assert counter_of(a.node, "IpFragCreates") == fragments
    assert traffic.ping(a, b.address, 10, "-Mdo", "-s1348") is None
    assert traffic.ping(a, b.address, 10, "-Mdont", "-s1412") is None
    assert "packets 0 " in relay.run("nft", "list", "counter", "ip", "spy", "pods")
    assert carried_bytes(relay) > 1 << 19
    assert_ruleset_parses(relay)


def test_relay_cannot_forge_a_source(cluster, pods):
    relay, (a, b) = cluster.nodes[0], pods
    before = counter_of(b, "IcmpInEchos")
    relay.ip(f"addr add {a.address}/32 dev lo")
    traffic.ping(relay, b.address, 1, "-I", a.address)
    relay.ip(f"addr del {a.address}/32 dev lo")
    assert traffic.ping(relay, b.address) is None
    assert counter_of(b, "IcmpInEchos") == before + 1, "only the honest ping may arrive"


def test_failed_trial_of_the_direct_path_costs_at_most_a_second(cluster, pods):
    _, n2, n3 = cluster.nodes

    def moves():
        return sum(node.agent.log_text().count("relayed through") for node in (n2, n3))

    def fail_trial():
        before = moves()
        cut(cluster, *both(n2, n3), match="meta l4proto udp @th,64,8 != 0x57")
        wait_until(lambda: moves() > before, 90, "a trial of the direct path")
        cut(cluster, *both(n2, n3))
    result = under_stream(*pods, "a firewall passes probes, but not WireGuard", fail_trial,
                          rate=RATE_HZ)
    assert 0 < result["lost"] <= RATE_HZ


def test_restarts_lose_nothing(cluster, pods):
    def restart_each():
        for node in cluster.nodes:
            node.agent.restart(kill=True)
            wait_relays(*cluster.nodes[1:], True)
        restart_together(cluster.nodes)
    under_stream(*pods, "restarts", restart_each, lossless=True, rate=RATE_HZ)


def test_stream_goes_on_with_a_new_key(pods):
    under_stream(*pods, "a new key", lambda: pods[0].node.weftctl("rotate-key", timeout_s=120),
                 rate=RATE_HZ)


def test_return_loses_only_what_was_under_way(cluster, pods):
    def heal():
        cut(cluster)
        wait_relays(*cluster.nodes[1:], False)
    assert under_stream(*pods, "the return", heal, rate=RATE_HZ)["lost"] <= RATE_HZ / 4


def test_relay_leads_around_heavy_loss(cluster, pods):
    _, n2, n3 = cluster.nodes
    cut(cluster, *both(n2, n3), match="meta l4proto udp numgen random mod 100 < 30")
    under_stream(*pods, "heavy loss", lambda: wait_relays(n2, n3, True), rate=RATE_HZ)
    under_stream(*pods, "around the loss", lambda: None, lossless=True, rate=RATE_HZ)
