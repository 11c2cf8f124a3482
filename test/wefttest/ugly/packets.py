# SPDX-License-Identifier: Apache-2.0
"""The kinds of ugly packets. Each carries its shot's mark, again and again, so that a capture
recognises any fragment or segment of it, and any error message that quotes it."""

import importlib
import struct
import sys
from dataclasses import dataclass, field

from wefttest import Skip

try:
    from scapy.layers.inet import (
        ICMP,
        IP,
        TCP,
        UDP,
        IPOption,
        IPOption_LSRR,
        IPOption_NOP,
        IPOption_Router_Alert,
        IPOption_RR,
    )
    from scapy.layers.inet6 import (
        ICMPv6DestUnreach,
        ICMPv6EchoRequest,
        ICMPv6PacketTooBig,
        ICMPv6TimeExceeded,
        IPv6,
        IPv6ExtHdrDestOpt,
        IPv6ExtHdrFragment,
        IPv6ExtHdrHopByHop,
        IPv6ExtHdrRouting,
    )
    from scapy.layers.l2 import GRE, Dot1Q, Ether
    from scapy.layers.vxlan import VXLAN
    from scapy.packet import Raw
except ImportError:
    IP = None

VXLAN_PORT = VNI = 6785
# ICMP, IGMP, IPv4, TCP, UDP, DCCP, IPv6, GRE, ESP, AH, ICMPv6, SCTP, UDP-Lite, experimental
PROTOCOLS = (1, 2, 4, 6, 17, 33, 41, 47, 50, 51, 58, 132, 136, 253)
HEAD_LAST = [(8, None), (0, 8)]  # for split()
NO_OFFLOAD = bytes(10)  # struct virtio_net_hdr
NEEDS_CHECKSUM, GSO_TCP4, GSO_TCP6, GSO_UDP = 1, 1, 4, 5


def skip_without_scapy():
    if IP is None:  # The runner installs it only after it has collected the tests.
        importlib.invalidate_caches()
        importlib.reload(sys.modules[__name__])
    if IP is None:
        raise Skip("scapy is not installed: run deploy/packaging/install-packages scapy once")


@dataclass
class Shot:
    """One datagram. A kind is a function that fills in `packets`, or returns a single one."""

    number: int
    sender: object
    source: str
    address: str
    port: int
    random: object
    link_header_len: int
    kind: str = ""
    is_forged: bool = False  # the source is another's address in the pod range
    offload: bytes = NO_OFFLOAD
    packets: list = field(default_factory=list)

    @property
    def six(self):
        return ":" in self.address

    def mark(self, count=4):
        return Raw(b"<%06x>" % self.number * count)

    def ip(self, protocol=None, source=None, address=None, **fields):
        ends = {"src": source or self.source, "dst": address or self.address}
        if ":" in ends["dst"]:
            return IPv6(**ends, **fields, **({} if protocol is None else {"nh": protocol}))
        return IP(**ends, id=self.number & 0xffff, **fields,
                  **({} if protocol is None else {"proto": protocol}))

    def ports(self):
        return {"sport": 10000 + self.number % 20000, "dport": self.port}

    def tcp(self, flags="S", count=4, **fields):
        numbers = {"seq": self.random.getrandbits(32), "ack": self.random.getrandbits(32)}
        return TCP(flags=flags, **self.ports() | numbers | fields) / self.mark(count)

    def udp(self, count=4, **fields):
        return UDP(**self.ports() | fields) / self.mark(count)

    def segment(self, transport):
        """Its bytes, with the checksum that it would have in a whole packet."""
        return bytes(self.ip() / transport)[40 if self.six else 20:]


def tcp_flags():
    """Each combination of the six classic flags. The three others are chosen at random."""
    for flags in range(64):
        yield "TCP flags", lambda s, flags=flags: s.ip() / s.tcp(flags | s.random.randrange(8) << 6)


def lengths_and_checksums():
    yield "plain", lambda s: s.ip() / s.udp()
    yield "plain", lambda s: s.ip() / s.tcp()
    yield "plain", lambda s: s.ip() / (ICMPv6EchoRequest() if s.six else ICMP()) / s.mark()
    for checksum in (0, 0xdead):
        yield "wrong checksum", lambda s, n=checksum: s.ip() / s.udp(chksum=n)
        yield "wrong checksum", lambda s, n=checksum: s.ip() / s.tcp(chksum=n)
    for length in (0, 7, 16, 2000):
        yield "wrong length", lambda s, n=length: s.ip() / s.udp(len=n)
    for words in (0, 4, 15):
        yield "wrong length", lambda s, n=words: s.ip() / s.tcp(dataofs=n)
    for length in (0, 1400):
        yield "wrong length", lambda s, n=length: s.ip(**{"plen" if s.six else "len": n}) / s.udp()
    yield "wrong length", lambda s: s.ip(6) / s.mark(1)
    yield "padding", lambda s: s.ip(17) / Raw(s.segment(s.udp())) / s.mark(1)
    yield "padding", lambda s: Raw(bytes(s.ip() / s.udp()) + bytes(s.mark()))
    for hops in (1, 2):
        yield "last hop", lambda s, n=hops: s.ip(**{"hlim" if s.six else "ttl": n}) / s.udp()


def split(shot, transport, pieces):
    """`pieces` has the start and end of each fragment, in the order in which they are sent."""
    protocol = bytes(shot.ip() / transport)[6 if shot.six else 9]
    data = shot.segment(transport)
    for start, end in pieces:
        has_more = end is not None
        if shot.six:
            head = shot.ip() / IPv6ExtHdrFragment(nh=protocol, offset=start // 8, m=has_more,
                                                  id=shot.number)
        else:
            head = shot.ip(protocol, frag=start // 8, flags=int(has_more))
        shot.packets.append(bytes(head / Raw(data[start:end])))


def fragments():
    for pieces in ([(0, 32), (32, None)], [(32, None), (0, 32)], [(0, 8), (8, 16), (16, None)],
                   [(0, 40), (8, None)], [(0, 32)], [(32, None)], [(0, None)]):
        yield "fragments", lambda s, pieces=pieces: split(s, s.udp(8), pieces)
        yield "fragments", lambda s, pieces=pieces: split(s, s.tcp("SF", 8), pieces)


def options(six):
    if six:
        for chain in (IPv6ExtHdrHopByHop(), IPv6ExtHdrDestOpt(), IPv6ExtHdrDestOpt(len=200),
                      IPv6ExtHdrRouting(segleft=0), IPv6ExtHdrRouting(type=4),
                      IPv6ExtHdrDestOpt() / IPv6ExtHdrHopByHop(),
                      IPv6ExtHdrDestOpt() / IPv6ExtHdrFragment() / IPv6ExtHdrDestOpt()):
            yield "extension headers", lambda s, chain=chain: s.ip() / chain / s.udp()
            yield "extension headers", lambda s, chain=chain: s.ip() / chain / s.tcp("SF")
        return
    for option in ([IPOption_NOP()] * 40, [IPOption_RR(routers=["0.0.0.0"])],
                   [IPOption_Router_Alert()], [IPOption(b"\x9e\x04\0\0")]):
        yield "IP options", lambda s, option=option: s.ip(options=option) / s.udp()
        yield "IP options", lambda s, option=option: s.ip(options=option) / s.tcp("SF")


def other_protocols():
    for number in PROTOCOLS:
        yield "other protocols", lambda s, n=number: (
            s.ip(n) / Raw(struct.pack(">HHI", *s.ports().values(), 0)) / s.mark())


def offloaded(shot, transport):
    """The kernel filters it as one packet, and splits it afterwards."""
    start, is_tcp = 40 if shot.six else 20, TCP in transport
    kind = (GSO_TCP6 if shot.six else GSO_TCP4) if is_tcp else GSO_UDP
    start += shot.link_header_len
    shot.offload = struct.pack("=BBHHHH", NEEDS_CHECKSUM, kind, start + (20 if is_tcp else 8), 1000,
                               start, 16 if is_tcp else 6)
    return shot.ip() / transport


def large_packets():
    for flags in ("S", "SF", "A", "FPU", "RA"):
        yield "offloaded", lambda s, flags=flags: offloaded(s, s.tcp(flags, 400))
    yield "offloaded", lambda s: offloaded(s, s.udp(400))
    yield "offloaded", lambda s: offloaded(s, s.udp(400, len=16))


def random_headers(shot):
    """Several of the ugly ways at once, with values that nobody chose."""
    bits, pick = shot.random.getrandbits, shot.random.choice
    transport = pick([shot.tcp(bits(9), 8), shot.udp(8)])
    for name, size in (("chksum", 16), ("len", 7), ("dataofs", 4), ("window", 2), ("sport", 1)):
        if name in transport.default_fields and bits(2) == 0:
            transport.setfieldval(name, bits(size))
    if bits(2) == 0:
        cut = 8 * shot.random.randrange(1, 8)
        return split(shot, transport, shot.random.sample([(0, cut), (cut, None)], 2))
    head = shot.ip(**{"tc" if shot.six else "tos": bits(8)})
    for _ in range(bits(2) if shot.six else 0):
        head /= pick([IPv6ExtHdrDestOpt, IPv6ExtHdrRouting, IPv6ExtHdrFragment])()
    if not shot.six:
        head.options, head.flags = [IPOption_NOP()] * 4 * bits(2), bits(3) & 6
    return head / transport


def malformed(six):
    """Yields the name and the function of each kind that needs only a destination."""
    yield from tcp_flags()
    yield from lengths_and_checksums()
    yield from fragments()
    yield from options(six)
    yield from other_protocols()
    yield from large_packets()
    yield from [("random", random_headers)] * 12


def nested(six, inner_ends, tunnel_macs):
    """Packets that a host might unwrap. `inner_ends` are the addresses of the packet inside."""
    def inner(shot):
        return shot.ip(None, *inner_ends) / shot.udp(dport=80)

    def tunnel(shot, mac, *tags, **fields):
        frame = Ether(src="02:00:00:00:00:01", dst=mac)
        for tag in tags:
            frame /= tag
        return (UDP(sport=shot.ports()["sport"], dport=VXLAN_PORT, **fields) /
                VXLAN(flags=8, vni=VNI) / frame / inner(shot))

    yield "nested tunnels", lambda s: s.ip() / inner(s)
    yield "nested tunnels", lambda s: s.ip() / GRE() / inner(s)
    for mac in tunnel_macs:
        yield "nested tunnels", lambda s, mac=mac: s.ip() / tunnel(s, mac)
        yield "nested tunnels", lambda s, mac=mac: s.ip() / tunnel(s, mac, chksum=0) / s.mark(1)
        yield "nested tunnels", lambda s, mac=mac: s.ip() / tunnel(s, mac, Dot1Q(vlan=0))
        yield "nested tunnels", lambda s, mac=mac: split(s, tunnel(s, mac), HEAD_LAST)
        if six:  # no fragment shows the port
            yield "nested tunnels", lambda s, mac=mac: split(
                s, IPv6ExtHdrDestOpt() / IPv6ExtHdrDestOpt() / tunnel(s, mac), HEAD_LAST)
    if six == (":" in inner_ends[1]):
        yield "source routes", lambda s: (
            s.ip() / IPv6ExtHdrRouting(addresses=[inner_ends[1]]) if six else
            s.ip(options=[IPOption_LSRR(routers=[inner_ends[1]])])) / s.udp()


def imitations(protocol, ends):
    """Packets that would fit a live flow. `ends` is (address, port) of a sender and a receiver."""
    (source, sport), (address, dport) = ends

    def transport(shot, **how):
        make = shot.udp if protocol == "udp" else shot.tcp
        return make(sport=sport, dport=dport, **how)

    def error(shot, message):
        """About a packet of the receiver, which it would pass on to its application."""
        header = UDP if protocol == "udp" else TCP
        quoted = shot.ip(None, address, source) / header(sport=dport, dport=sport) / shot.mark()
        return message / Raw(bytes(quoted))

    for how in [{"flags": f} for f in ("PA", "R", "S", "SF")] if protocol == "tcp" else [{}]:
        yield "imitations", lambda s, how=how: s.ip() / transport(s, **how)
    yield "imitations", lambda s: s.ip() / transport(s, chksum=0xdead)
    if ":" in address:
        messages = ICMPv6DestUnreach(code=4), ICMPv6PacketTooBig(), ICMPv6TimeExceeded()
    else:
        messages = ICMP(type=3, code=3), ICMP(type=3, code=4, nexthopmtu=1280), ICMP(type=11)
    for message in messages:
        yield "errors about others' flows", lambda s, m=message: s.ip() / error(s, m)
        yield "errors about others' flows", lambda s, m=message: split(s, error(s, m), HEAD_LAST)
