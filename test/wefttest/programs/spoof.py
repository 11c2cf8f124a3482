#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Sends what a hostile pod could send. traffic.Capture sees whether it arrives.

spoof.py udp IF DST-MAC SRC-MAC SRC-IP DST-IP PORT COUNT   frames with a source of one's choice
spoof.py arp IF SRC-MAC IP TARGET COUNT    to everybody: "IP is at SRC-MAC, where is TARGET?"
spoof.py vxlan DST-IP PORT VNI INNER-MAC SRC-IP DST-IP INNER-PORT COUNT [OWN-PORT]
                                                           a datagram with a frame inside
spoof.py each                 one of the above on each line of stdin
"""

import functools
import os
import socket
import struct
import sys

TOKEN = b"weft rig spoof token"
ETH_P_IP = 0x0800
ETH_P_ARP = 0x0806
ETH_P_ALL = 0x0003


def mac_bytes(text):
    return bytes.fromhex(text.replace(":", ""))


def checksum(data):
    total = sum(struct.unpack(f"!{len(data) // 2}H", data))
    while total >> 16:
        total = (total & 0xffff) + (total >> 16)
    return ~total & 0xffff


def udp_packet(source, target, port, payload):
    """IPv4 and UDP with no UDP checksum, which the standard allows."""
    udp = struct.pack("!HHHH", 40000, port, 8 + len(payload), 0) + payload
    head = struct.pack("!BBHHHBBH4s4s", 0x45, 0, 20 + len(udp), 0, 0, 64, 17, 0,
                       socket.inet_aton(source), socket.inet_aton(target))
    return head[:10] + struct.pack("!H", checksum(head)) + head[12:] + udp


def frame(target_mac, source_mac, protocol, payload):
    return mac_bytes(target_mac) + mac_bytes(source_mac) + struct.pack("!H", protocol) + payload


@functools.cache  # closing one takes the kernel milliseconds
def raw_socket(interface):
    sock = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
    sock.bind((interface, 0))
    return sock


def send_udp(interface, target_mac, source_mac, source, target, port, count):
    sock = raw_socket(interface)
    packet = udp_packet(source, target, int(port), TOKEN)
    for _ in range(int(count)):
        sock.send(frame(target_mac, source_mac, ETH_P_IP, packet))


def send_arp(interface, source_mac, address, target, count):
    sock = raw_socket(interface)
    for operation in (1, 2):
        packet = struct.pack("!HHBBH6s4s6s4s", 1, ETH_P_IP, 6, 4, operation,
                             mac_bytes(source_mac), socket.inet_aton(address), b"\xff" * 6,
                             socket.inet_aton(target))
        for _ in range(int(count)):
            sock.send(frame("ff:ff:ff:ff:ff:ff", source_mac, ETH_P_ARP, packet))


def send_vxlan(address, port, vni, inner_mac, source, target, inner_port, count,
               own_port=0):
    sock = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM)
    if os.geteuid() == 0:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_PRIORITY, 16)  # see traffic.as_tunnel()
    sock.bind(("", int(own_port)))
    inner = frame(inner_mac, "02:00:00:00:00:99", ETH_P_IP,
                  udp_packet(source, target, int(inner_port), TOKEN))
    datagram = struct.pack("!II", 0x08000000, int(vni) << 8) + inner
    for _ in range(int(count)):
        try:
            sock.sendto(datagram, (address, int(port)))
        except OSError:
            pass  # refused on the way is as good as dropped


def main(argv):
    verbs = {"udp": send_udp, "arp": send_arp, "vxlan": send_vxlan}
    for verb, *arguments in map(str.split, sys.stdin) if argv[0] == "each" else [argv]:
        verbs[verb](*arguments)


if __name__ == "__main__":
    main(sys.argv[1:])
