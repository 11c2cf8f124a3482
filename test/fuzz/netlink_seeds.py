#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Records corpus/netlink from a node of the rig. Run it as root, with WEFT_BUILD set."""

import ctypes
import os
import socket
import struct
import subprocess
import sys

NETFILTER, DUMP, DONE, ERROR = 12, 0x301, 3, 2


def dump(protocol, kind, header):
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, protocol) as s:
        s.send(struct.pack("IHHII", 16 + len(header), kind, DUMP, 1, 0) + header)
        found = b""
        while True:
            data = s.recv(65536)
            while data:
                size, what = struct.unpack_from("IH", data)
                if what in (DONE, ERROR):
                    return found
                found, data = found + data[:size + -size % 4], data[size + -size % 4:]


def attribute(kind, text):
    value = text.encode() + b"\0"
    return struct.pack("HH", 4 + len(value), kind) + value + bytes(-len(value) % 4)


def nftables():
    found = b"".join(dump(NETFILTER, 10 << 8 | kind, bytes(4)) for kind in (1, 4, 7, 10, 19))
    for table, name in (("weft", "members"), ("weft", "pods"), ("weft", "ingress_of"),
                        ("mine", "nets")):
        found += dump(NETFILTER, 10 << 8 | 13,
                      b"\1\0\0\0" + attribute(1, table) + attribute(2, name))
    return b"\1\0\0\0" + found


def wireguard():
    """Made by hand, because the rig's kernel may lack it: a device with one peer."""
    def put(kind, *parts):
        value = b"".join(parts)
        return struct.pack("HH", 4 + len(value), kind) + value + bytes(-len(value) % 4)
    prefixes = (put(0, put(2, bytes(size)), put(3, b"\x1a")) for size in (4, 16))
    peer = put(0, put(1, bytes(32)), put(2, bytes(32)), put(4, bytes(16)), put(5, bytes(2)),
               put(9, *prefixes))
    body = bytes(4) + put(3, bytes(32)) + put(6, bytes(2)) + put(8, peer)
    return b"\2\0\0\1" + struct.pack("IHHII", 16 + len(body), 100, 2, 0, 0) + body


def trace():
    """The kernel's reports about a packet that a rule drops, and that rule."""
    subprocess.run(["nft", "-f", "-"], check=True, text=True, input="""
        table inet weft_trace { chain packet_out { type filter hook output priority -500;
                                                   udp dport 9 meta nftrace set 1; }; }
        table inet mine { chain in { type filter hook input priority 0;
                                     udp dport 9 drop comment "no"; }; }""")
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETFILTER) as s, \
            socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
        s.bind((0, 1 << 8))  # NFNLGRP_NFTRACE
        udp.sendto(b"", ("127.0.0.1", 9))
        found = b""
        while b"mine" not in found:
            found += s.recv(65536)
    return b"\1\0\0\0" + found + dump(NETFILTER, 10 << 8 | 7, bytes(4))


def rtnetlink():
    asked = ((18, 0), (22, 0), (26, 0), (30, 0), (30, socket.AF_BRIDGE))
    return b"\2\0\0\0" + b"".join(dump(0, kind, bytes([family]) + bytes(31))
                                  for kind, family in asked)


def legacy():
    """Python cannot hand data to getsockopt()."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s:
        def ask(option, head, size):
            data = ctypes.create_string_buffer(head, size)
            ctypes.CDLL(None).getsockopt(s.fileno(), 0, option, data,
                                         ctypes.byref(ctypes.c_uint(size)))
            return data.raw
        info = struct.unpack("32s13I", ask(64, b"filter", 84))
        entries = ask(65, struct.pack("32sI", b"filter", info[-1]), 40 + info[-1])[40:]
    return bytes([3, 0, info[4] // 8, 0]) + entries


def record():
    here = os.path.dirname(os.path.abspath(__file__))
    sys.path.insert(0, os.path.join(here, "..", "rig"))
    import firewalls
    import talk
    from check import Cluster
    from policy_objects import block, pods, policy, rule

    def save(name, reader):
        path = os.path.join(here, "corpus", "netlink", f"{name}.bin")
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "wb") as seed, open(__file__, "rb") as source:
            node.popen(sys.executable, "-", reader, stdin=source, stdout=seed).wait()

    with Cluster(2) as cluster:
        node = cluster.attach_pods(1)[0].node
        cluster.wait_connected()
        talk.load([node], [policy("p", {}, [rule([pods(), block("192.0.2.0/24")])])])
        save("policy", "nftables")
        talk.load([node], [])
        node.agent.stop()
        save("table", "nftables")
        save("routes", "rtnetlink")
        sets = firewalls.own_table(
            'ip saddr @nets ip daddr 10.0.0.1-10.0.0.9 accept\niifname vmap { "a" : drop }',
            more="set nets { type ipv4_addr; flags interval; elements = { 10.0.0.0/8 }; }")
        for name, how, rules in (("ufw", "iptables-nft", firewalls.UFW),
                                 ("docker", "iptables-nft", firewalls.DOCKER),
                                 ("firewalld", "nft", firewalls.FIREWALLD), ("sets", "nft", sets),
                                 ("legacy", "iptables-legacy", firewalls.UFW)):
            node.nft("flush ruleset")
            firewalls.load(node, how, rules)
            save(name, "legacy" if name == "legacy" else "nftables")
        node.nft("flush ruleset")
        save("trace", "trace")
        save("wireguard", "wireguard")


if __name__ == "__main__":
    if len(sys.argv) > 1:
        sys.stdout.buffer.write(globals()[sys.argv[1]]())
    else:
        record()
