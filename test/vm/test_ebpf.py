#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=ebpf-vm time=2400 needs=root tier=long
"""weft-fast behind the real flowtable of Debian's kernel. The flowtable's own checks hold with it,
the status names each state, a policy ends a flow, and encryption leaves no readable packet.

test_ebpf.py [KERNEL]    with a kernel: only what may differ between kernels"""

import os
import select
import socket
import sys

import rigpath  # noqa: F401 - test/rig's modules
import check
import ebpf
import fast
import guest
import talk
import test_fast
import test_fast_routes
from check import must, must_equal, step
from dual import DualCluster
from ebpf import ETH_P_ALL, WAIT_S, Loader, Pair
from policy_objects import policy
from space import NotYet, wait_until

RTMGRP_IPV4_ROUTE = 0x40


class Flows(fast.Flows):
    """Fast means that each node carries some of their packets on shortcuts."""

    def wait_fast(self, nodes, what):
        super().wait_fast(nodes, what)
        ebpf.wait_carried(nodes, self.wait_more, what)


def wait_state(node, state, words):
    wait_until(lambda: (have := node.agent.count("kernel", "fast_path")) == state or NotYet(have),
               WAIT_S, f"{node.name}'s fast path being {state}", poll_s=0.3)
    must(words in " ".join(node.run("weftctl", "status", "-v").split()),
         f"status does not say '{words}'")


def check_states(loaders, client, far):
    node = loaders[0].node
    wait_state(node, "ebpf_absent", "weft-fast does not run")
    loaders[0].start(["net_admin"])
    wait_state(node, "ebpf_not_permitted", "CAP_BPF")
    loaders[1].start().wait_attached()
    with Pair(client, far) as pair:
        ebpf.wait_carried([far.node], pair.echo, "on one node only")
    must_equal(fast.offloaded(node), 1, "flows in the flowtable of the node without eBPF")
    loaders[0].stop()
    loaders[0].start().wait_attached()
    node.sysctl(ebpf.UPDATES_PRIORITY, 0)
    wait_state(node, "ebpf_sysctl", "ip_forward_update_priority=1")
    node.sysctl(ebpf.UPDATES_PRIORITY, 1)
    wait_state(node, "ebpf", "yes: eBPF")
    step("the status names each state; a node without eBPF talks with one that has it")


def check_permit(client, far):
    """A flow with a helper is established, but never offloaded."""
    nodes = [client.node, far.node]
    for node in nodes:
        node.nft("""table inet helped {
                        ct helper tftp { type "tftp" protocol udp; }
                        chain prerouting { type filter hook prerouting priority 0
                                           meta l4proto udp ct helper set "tftp"; }; }""")
    with Pair(client, far) as pair:
        ebpf.must_carry_none(nodes, lambda: pair.echo(100), "of a flow outside the flowtable")
    for node in nodes:
        node.nft("delete table inet helped")
    step("only the flowtable's flows get shortcuts")


def check_ipsec(client, far):
    """Of the hosts, for the tunnel. A shortcut would also take a forgery in clear."""
    nodes = [client.node, far.node]
    for node in nodes:
        for here, there in (nodes, nodes[::-1]):
            ends = f"src {here.address} dst {there.address}"
            node.ip(f"xfrm state add {ends} proto esp spi 256 mode tunnel "
                    f"aead rfc4106(gcm(aes)) 0x{'5a' * 20} 128\n"
                    f"xfrm policy add {ends} proto udp dport 6785 "
                    f"dir {'out' if here is node else 'in'} tmpl {ends} proto esp mode tunnel")
    with Pair(client, far) as pair:
        ebpf.must_carry_none(nodes, lambda: pair.echo(100), "under the hosts' IPsec")
    for node in nodes:
        node.ip("xfrm policy flush\nxfrm state flush")
    step("a packet that IPsec has decrypted opens no shortcut")


def check_policy(client, far):
    with Pair(client, far) as pair:
        def is_cut():
            for _ in range(20):
                pair.client.send(b"?")
            return not list(ebpf.drain(pair.server)) or NotYet("datagrams arrive")
        pair.warm()
        talk.load([far.node], [policy("closed", {}, [])])
        wait_until(is_cut, 10, "the end of a forbidden flow")
    talk.load([far.node], [])
    step("a policy ends a flow that has shortcuts")


def check_loader(loaders, client):
    nodes = [loader.node for loader in loaders]
    loaders[0].kill()
    wait_state(nodes[0], "ebpf_absent", "flowtable only")
    client.wait_more()
    loaders[0].start()
    client.wait_fast(nodes, "of a new weft-fast")
    client.must_have_lost_none(nodes, "after kill -9 of weft-fast")
    step("fast and unharmed after kill -9 of weft-fast")


def check_encryption(client, far):
    """The other node asks for it, so our agent and its shortcuts stay."""
    node = client.node

    def encrypt():
        fast.restart(far.node, "--encrypt=all")
        while True:
            must(select.select([routes], [], [], 3 * WAIT_S)[0], "no route moves to weft-wg")
            routes.recv(65536)
            with talk.inside(node):
                if "weft-wg" in dict(socket.if_nameindex()).values() and is_moved():
                    return

    def is_moved():
        with open("/proc/thread-self/net/route", encoding="ascii") as f:
            return any(line.startswith("weft-wg") for line in f)
    with talk.inside(node):
        routes = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW)
        wire = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ETH_P_ALL))
        wire.bind(("eth0", 0))
    with routes, wire, Pair(client, far) as pair:
        routes.bind((0, RTMGRP_IPV4_ROUTE))
        for sock in (wire, pair.server):
            sock.setsockopt(socket.SOL_SOCKET, talk.SO_RCVBUFFORCE, 256 << 20)
        pair.mark_after(encrypt)
        must_equal(list(ebpf.drain(pair.server)).count(b"after"), 5, "datagrams after the move")
        seen = [frame[-6:] for frame in ebpf.drain(wire)]
        must(b"before" in seen, "nothing was readable before: is this test blind?")
        must(not any(end.endswith(b"after") for end in seen), "a shortcut sends in clear")
        wait_until(lambda: far.node.route_to(client.address)[0] == "weft-wg" or NotYet("no"),
                   WAIT_S, "the route back moving")
        ebpf.must_carry_none(pair.nodes, pair.echo, "of an encrypted pair")
    step("no packet is readable once its route has moved to WireGuard")


def check_flows(cluster, loaders, pods):
    nodes = cluster.nodes
    client, near, far = map(Flows, pods)
    for node in nodes:
        node.nft(fast.PROXY)
    fast.serve(nodes[0], far.pod)
    for name, address in (("far", far.pod.address), ("v6", far.pod.address6),
                          ("service", fast.SERVICE)):
        for protocol in ("tcp", "udp"):
            client.order(f"open {protocol}-{name} {protocol} {address}")
    client.wait_fast(nodes, "of new connections")
    check_loader(loaders, client)
    test_fast.check_changes(cluster, client)
    if not sys.argv[1:]:
        test_fast.check_silence(nodes, client)
        test_fast_routes.check_direct(nodes, client, far)
    client.close_all()
    must_equal([fast.count(node, "invalid") for node in nodes], [0, 0], "invalid at the end")
    if not sys.argv[1:]:
        client.order(f"open udp udp {far.pod.address}")
        test_fast_routes.check_mac(nodes, client, far)
        client.close_all()
        test_fast_routes.check_reuse(nodes, client, near, far)


def test():
    ebpf.must_be_built()
    os.environ["WEFT_PREVIOUS"] = ""  # it would reject the setting
    if sys.argv[1:]:
        guest.enter(kernel=sys.argv[1])
    guest.need("ebpf", "flowtable", "wireguard", "esp", "tftp")
    with DualCluster(2) as cluster:
        n1, n2 = cluster.nodes
        for node in cluster.nodes:
            node.agent.env["WEFT_FAST_PATH"] = "ebpf"
            fast.restart(node)
        client, near, far = pods = [node.pod(name).attach() for node, name in
                                    ((n1, "client"), (n1, "near"), (n2, "far"))]
        cluster.wait_connected()
        loaders = [Loader(node) for node in cluster.nodes]
        check_states(loaders, client, far)
        check_permit(client, far)
        ebpf.check_packets(cluster, client, near, far, loaders)
        check_ipsec(client, far)
        check_policy(client, far)
        check_flows(cluster, loaders, pods)
        ebpf.check_mtu(client, far)
        check_encryption(client, far)
        n1.agent.kill()
        n1.run("weftd", "--reset=force")
        must_equal(ebpf.programs(n1, "eth0"), [], "filters after a reset")


if __name__ == "__main__":
    check.main(test)
