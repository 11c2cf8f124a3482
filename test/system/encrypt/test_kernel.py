# SPDX-License-Identifier: Apache-2.0
"""The kernel's side of encryption, driven by drivers/kernel_test.c in the place of an agent. The
peers are made up."""

import base64
import random

import pytest

from wefttest import Cluster, random_seed, step
from wefttest.kernel_node import KernelNode
from wefttest.vm import encrypted

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(900),
              pytest.mark.guest(counting=True)]

TUNNEL, WG, NONE = range(3)
DEVICE = "wg 6786 1440 1"
# A core of 3 GHz does at least 6 of these in a nanosecond: X25519 is nearly all of them.
INSTRUCTIONS_PER_US = 6000
A, B = "98:00:00:00:0a:00", "98:00:00:00:0b:00"


def key(number):
    return base64.b64encode(number.to_bytes(4, "little").ljust(32, b"\x01")).decode()


def transport(uid, which=WG, sealed=1, standby=0, peer_key=7):
    return f"transport {uid} {which} {sealed} {standby} {peer_key}"


def settle(kernel):
    while (report := kernel.driver.ask("due"))["sent"] or report["audited"]:
        assert report["us"] < 20e6
        assert report["text"] == ""


def routes(node, block):
    return [route["dev"] for route in node.json("ip", "-j", "route", "show", "match",
                                                f"10.32.{block // 4}.{block % 4 * 64}")
            if route.get("gateway", "").startswith("0.87.")]


@pytest.fixture(scope="module")
def kernel():
    encrypted.skip_without_wg()
    with Cluster(1, start=False) as cluster:
        made = KernelNode(cluster.nodes[0], cluster.logs)
        made.settings["ipv6"] = 1
        yield made
        made.driver.end()


def test_peer_gets_the_prefixes_of_its_blocks(kernel):
    kernel.want(DEVICE, f"peer {A} 192.168.56.100 4 5", transport(A))
    kernel.good_pass()
    kernel.quiet_pass("with a peer")
    assert encrypted.allowed(kernel.node) == {key(7): ["10.32.1.0/25", "fd00:0:0:4::/63"]}


@pytest.mark.parametrize("change", [
    "link del weft-wg",
    "link set weft-wg down",
    "link set weft-wg mtu 1200",
    pytest.param("link set weft-wg down\nlink set weft-wg name mine", id="rename"),
    "addr flush dev weft-wg",
    "route flush dev weft-wg",
])
def test_changed_device_is_repaired(kernel, change):
    node, before = kernel.node, encrypted.settings(kernel.node)
    kernel.assert_repairs("by another program", lambda: node.ip(change))
    assert (encrypted.settings(node), routes(node, 4)) == (before, ["weft-wg"])


@pytest.mark.parametrize("change", [
    "peer {ours} remove",
    "peer {ours} allowed-ips 0.0.0.0/0",
    "peer {ours} preshared-key /dev/fd/0",
    "private-key /dev/fd/0",
    "peer {other} allowed-ips 10.32.1.0/25",
    "listen-port 7",
])
def test_change_by_wg_is_repaired(kernel, change):
    node, before = kernel.node, encrypted.settings(kernel.node)
    node.run("wg", "set", "weft-wg", *change.format(ours=key(7), other=key(9)).split(),
             stdin=key(5))
    assert kernel.good_pass()["repaired"]
    assert encrypted.settings(node) == before
    kernel.quiet_pass("after the repair")


def test_sealed_peer_has_no_readable_way(kernel):
    node = kernel.node
    kernel.change(transport(A, sealed=0, standby=1))
    assert (routes(node, 4), encrypted.sealed(node)) == (["weft-wg", "weft-vx"], 0)
    kernel.change(transport(A, standby=1))
    assert (routes(node, 4), encrypted.sealed(node)) == (["weft-wg"], 2)
    node.ip("route add 10.32.1.9 via 192.168.56.1")
    done = node.run("bash", "-c", "echo >/dev/udp/10.32.1.9/9", check=False)
    assert "not permitted" in done.stderr, f"a foreign route carries a sealed block: {done.stderr}"
    node.ip("route del 10.32.1.9")
    for which in (TUNNEL, NONE):
        kernel.change(transport(A, which))
        assert routes(node, 4) == [], f"routes of a sealed peer on transport {which}"


def test_unheard_peers_keep_their_entries_but_no_readable_route(kernel):
    node = kernel.node
    kernel.want(DEVICE, f"peer {A} 192.168.56.100 4 5", transport(A),
                f"peer {B} 192.168.56.101 8",
                transport(B, TUNNEL, 0, peer_key=8))
    kernel.good_pass()
    before = encrypted.settings(node), node.state()
    kernel.restart()
    assert kernel.driver.call("found") == "10.32.1.0/25 1 1 1;10.32.2.0/26 0 0 1;", (
        "the routes found, with transport, seal and WireGuard peer")
    for known, lines in ((0, ()), (1, (DEVICE, f"peer {A} - 4 5", f"peer {B} - 8"))):
        kernel.settings["peers_known"] = known
        kernel.want(*lines)
        kernel.good_pass()
        assert (encrypted.settings(node), node.state()) == before, f"with {lines}"
    kernel.want(DEVICE, f"peer {A} - 4 5", f"peer {B} - 8", transport(B, TUNNEL))
    kernel.good_pass()
    assert (routes(node, 4), routes(node, 8)) == (["weft-wg"], [])
    kernel.want(DEVICE)
    kernel.good_pass()
    assert encrypted.allowed(node) == {}


def test_random_changes_leave_nothing_to_an_audit(kernel):
    dice = random.Random(random_seed())
    uids = [f"98:00:00:00:{n:02x}:00" for n in range(1, 5)]

    def some_change():
        n = dice.randrange(len(uids))
        peer = f"peer {uids[n]} 192.168.{dice.choice((56, 57))}.{100 + n}"
        peer_key = dice.choice((0, 10 * n + 10, 10 * n + 11))
        return dice.choice((
            f"{peer} {dice.randrange(4, 12)}", f"{peer} {dice.randrange(4, 12)}",
            f"free {dice.randrange(4, 12)}", f"{peer}\nleave {uids[n]}",
            f"{peer}\n" + transport(uids[n], dice.randrange(3), dice.randrange(2),
                                    dice.randrange(2), peer_key)))
    for _ in range(100):
        lines = [some_change() for _ in range(dice.randint(1, 4))]
        report = kernel.change(*lines)
        assert (report["audited"], report["text"]) == (False, ""), f"the pass for {lines}"
        kernel.quiet_pass(f"after {lines}")


def test_10000_peers_are_added_in_passes_too_short_to_delay_a_pod(kernel):
    kernel.settings["ipv6"] = 0
    kernel.want("peers 10000", DEVICE)
    settle(kernel)
    kernel.driver.call("peers 10000 encrypted\nchange")
    reports = [kernel.driver.ask("due")]
    pod = kernel.add_pod("a")
    assert kernel.wire(pod).split()[0] == "ok", "a pod among the passes"
    while reports[-1]["sent"]:
        reports.append(kernel.driver.ask("due"))
    assert len(encrypted.allowed(kernel.node)) == 10000
    audit_ms, *others = (report["cpu_us"] / INSTRUCTIONS_PER_US for report in reports)
    all_ms = audit_ms + sum(others)
    step(f"10,000 peers, reckoned from instructions: {all_ms:.0f} ms, in an audit of "
         f"{audit_ms:.0f} ms and {len(others)} passes of at most {max(others):.1f} ms")
    assert all_ms <= 1500
    assert max(others) <= 3, "that leaves ADD less than 2 of its 5 ms"


def test_device_and_rules_go_when_nothing_is_wanted(kernel):
    kernel.want()
    kernel.good_pass()
    settle(kernel)
    assert encrypted.devices(kernel.node) == []
    assert "weft-wg" not in str(kernel.node.weft_table())
