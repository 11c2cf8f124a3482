# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/ruleset/test_sources.py."""

import socket
import struct

from wefttest import traffic
from wefttest.programs.spoof import checksum

TUNNEL, PORT, SERVICE = 6785, 7100, 30001


def packet(source, to, ports, text=""):
    six = ":" in to
    ends = b"".join(socket.inet_pton(socket.AF_INET6 if six else socket.AF_INET, end)
                    for end in (source, to))
    data = text.encode().ljust(64)
    udp = struct.pack("!HHH", *ports, 72)
    udp += struct.pack("!H", checksum(ends + struct.pack("!HH", 17, 72) + udp + data) or 0xffff)
    if six:
        return struct.pack("!IHBB", 6 << 28, 72, 17, 64) + ends + udp + data
    head = struct.pack("!BBHIBB", 0x45, 0, 92, 0, 64, 17)
    return head + struct.pack("!H", checksum(head + ends)) + ends + udp + data


def udp_socket(place, to):
    return traffic.new_socket(place, ":" in to, socket.SOCK_DGRAM)
