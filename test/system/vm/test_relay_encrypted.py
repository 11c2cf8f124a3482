# SPDX-License-Identifier: Apache-2.0
"""An encrypted pair is cut, and goes on by WireGuard inside WireGuard. The relay can neither read
nor forge its packets, and nothing goes in clear."""

import pytest

from wefttest import Cluster, step, traffic, wait_until
from wefttest.policies import assert_ruleset_parses
from wefttest.relays import both, carried_bytes, cut, under_stream, wait_relays
from wefttest.verdicts import wait_whole
from wefttest.vm import encrypted

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(1800),
              pytest.mark.kernel("wireguard")]

RATE_HZ = 40


def counter_of(place, name):
    return place.json("nstat", "-asjz", name)["kernel"][name]


def check_relay(relay, a, b):
    relay.nft(f"""table ip spy {{ counter pods {{ }}; chain seen {{
        type filter hook prerouting priority -500
        ip saddr {a.address} counter name pods; }}; }}""")
    before = counter_of(a.node, "IpFragCreates")
    server = traffic.start_server(b, "tcp", "b", 7100)
    traffic.ask(a, b.address, 7100, 1 << 18)
    traffic.stop(server)
    assert counter_of(a.node, "IpFragCreates") == before, "fragments of a TCP stream"
    assert traffic.ping(a, b.address, 10, "-Mdo", "-s1348") is None, "1376 bytes"
    assert traffic.ping(a, b.address, 10, "-Mdont", "-s1412") is None, "1440 bytes"
    assert "packets 0 " in relay.run("nft", "list", "counter", "ip", "spy", "pods"), "it can read"
    assert carried_bytes(relay) > 1 << 19, "the relay has not counted its bytes"

    before = counter_of(b, "IcmpInEchos")
    relay.ip(f"addr add {a.address}/32 dev lo")
    traffic.ping(relay, b.address, 1, "-I", a.address)
    relay.ip(f"addr del {a.address}/32 dev lo")
    assert traffic.ping(relay, b.address) is None, "the relay's honest ping"
    assert counter_of(b, "IcmpInEchos") - before == 1, "echoes that arrived"
    assert_ruleset_parses(relay)
    step("the relay neither reads nor forges")


def test_relay_encrypted():
    encrypted.must_have_wg()
    with Cluster(3, ["--encrypt=all"]) as cluster:
        relay, n2, n3 = nodes = cluster.nodes
        _, a, b = pods = cluster.attach_pods(1)
        encrypted.wait_sealed(nodes, pods)
        wait_whole(nodes)

        def stream(what, action, **how):
            return under_stream(a, b, what, action, rate=RATE_HZ, **how)

        def moves():
            return sum(node.agent.log_text().count("relayed through") for node in (n2, n3))

        def fail_trial():
            before = moves()
            cut(cluster, *both(n2, n3), match="udp length != 52")
            wait_until(lambda: moves() > before, 60, "a trial of the direct path")
            cut(cluster, *both(n2, n3))

        with encrypted.Capture(n2) as capture:
            stream("a cut", lambda: cut(cluster, *both(n2, n3)))
            wait_relays(n2, n3, True, True)
            check_relay(relay, a, b)
            result = stream("a firewall passes echoes, but not WireGuard", fail_trial)
            assert 0 < result["lost"] <= RATE_HZ, "a failed trial costs more than a second"
            stream("restarts", lambda: [(node.agent.restart(kill=True),
                                         wait_relays(n2, n3, True, True))
                                        for node in nodes], lossless=True)
            stream("a new key", lambda: n2.run("weftctl", "rotate-key", timeout_s=120))
            result = stream("the return",
                            lambda: (cut(cluster), wait_relays(n2, n3, False, False)))
            assert result["lost"] <= RATE_HZ / 4, "the return loses more than was under way"
            cut(cluster, *both(n2, n3), match="meta l4proto udp numgen random mod 100 < 30")
            stream("heavy loss", lambda: wait_relays(n2, n3, True, True))
            stream("around the loss", lambda: None, lossless=True)
            capture.must_be_empty("at any time")
