# SPDX-License-Identifier: Apache-2.0
"""Creates datapaths of the kernel's Open vSwitch as Weave does: without the daemons."""

import os
import socket
import struct

NETLINK_GENERIC, CONTROL, GET_FAMILY, NEW = 16, 16, 3, 1
KINDS = {"netdev": 1, "internal": 2, "vxlan": 4}


def attribute(kind, value):
    if isinstance(value, (str, int)):
        value = value.encode() + b"\0" if isinstance(value, str) else struct.pack("I", value)
    return struct.pack("HH", 4 + len(value), kind) + value + bytes(-len(value) % 4)


def ask(number, command, body, flags=5):
    """Returns the first answer's attributes."""
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETLINK_GENERIC) as link:
        head = struct.pack("IHHIIBBH", 20 + len(body), number, flags, 1, 0, command, 1, 0)
        link.send(head + body)
        answer = link.recv(65536)
    kind, code = struct.unpack_from("4xH10xi", answer)
    if kind == 2 and code:
        raise OSError(-code, os.strerror(-code))
    return answer[20:]


def family(name):
    answer = ask(CONTROL, GET_FAMILY, attribute(2, name), flags=1)
    return struct.unpack_from("H", answer, len(attribute(2, name)) + 4)[0]


def add_datapath(datapath, *ports):
    """A port is "KIND:NAME". One of kind vxlan listens on UDP 6784."""
    ask(family("ovs_datapath"), NEW, bytes(4) + attribute(1, datapath) + attribute(2, 0))
    for kind, name in (port.split(":") for port in ports):
        options = attribute(4, attribute(1, struct.pack("H", 6784))) if kind == "vxlan" else b""
        ask(family("ovs_vport"), NEW, struct.pack("I", socket.if_nametoindex(datapath)) +
            attribute(2, KINDS[kind]) + attribute(3, name) + attribute(5, 0) + options)
