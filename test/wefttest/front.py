# SPDX-License-Identifier: Apache-2.0
"""Lines whose pods have IPv6 too, and whose internet has a visitor."""

import socket

from wefttest import NotYet, dual, lines, traffic, wait_until
from wefttest.layout import CONF
from wefttest.lines import Lines
from wefttest.vm import encrypted

NOBODY, NOBODY6 = "192.0.0.8", "100:0:0:1::1"  # a visitor without an address of the internet


class Visited(Lines):
    """The last of `kinds` has no machine. Its router is `visitor`."""

    def __init__(self, *kinds):
        encrypted.skip_without_wg()
        super().__init__(*kinds, lines.Home(machines=0, ipv6=True, subnet=9))

    def start_agents(self, extra=()):
        for node in self.nodes:
            self.prepare(node)
            node.install("WEFT_FAMILIES=v4,v6")
        super().start_agents()
        for node in self.nodes:
            node.agent.options = ["--conf", CONF, *dual.FLAGS]
        self.visitor = self.sites[-1].add_device(self.underlay.add_netns("visitor"), 50)
        self.visitor.address, self.visitor.address6 = (self.sites[-1].public,
                                                       f"{self.sites[-1].prefix}50")
        self.visitor.ip(f"""addr add {self.visitor.address6}/64 dev eth0 nodad
                            route add default via {lines.UPSTREAM6} dev eth0""")

    @staticmethod
    def prepare(node):
        node.sysctl(dual.FORWARDING, 1)
        node.sysctl("net/ipv4/conf/all/rp_filter", 1)
        node.sysctl("net/ipv4/conf/all/src_valid_mark", 1)  # as Tailscale does

    def reboot(self, *nodes):
        for node in nodes:
            self.power_off(node)
        for node in nodes:
            self.power_on(node)
            self.prepare(node)
            node.agent.restart(ready=False)


def datagram_source(client, address, port, server, size=1):
    """The source that the server sees, once its answer of the same size has arrived."""
    with traffic.udp_socket(client, address) as sock:
        sock.connect((address, port))

        def is_answered():
            try:
                sock.send(bytes(size))
                data, source = wait_briefly(server)
                server.sendto(data, source)
                return len(wait_briefly(sock)[0]) == size and source[0]
            except OSError as error:
                return NotYet(f"{client.name} -> {address} port {port}: {error}")
        return wait_until(is_answered, traffic.WAIT_S, f"a datagram of {size} bytes")


def wait_briefly(sock):
    sock.settimeout(0.3)
    try:
        return sock.recvfrom(65536)
    finally:
        sock.setblocking(False)


def wait_seen(client, address, port, target, wanted, to=None, size=20000):
    """By UDP and then by TCP, at the target's port `to`."""
    six = ":" in address
    with traffic.listen(target, six, "udp", to or port) as server:
        def is_seen():
            seen = datagram_source(client, address, port, server)
            return seen == wanted or NotYet(f"the source is {seen}")
        wait_until(is_seen, traffic.WAIT_S, f"{target.name} to see {client.name} as {wanted}")
    with traffic.listen(target, six, "tcp", to or port) as server:
        assert traffic.connect(client, address, port, server, size) == wanted


def send_as(place, source, address, port):
    """One datagram with a forged source."""
    with traffic.udp_socket(place, address) as sock:
        sock.setsockopt(socket.SOL_IP, socket.IP_TRANSPARENT, 1)
        sock.bind((source, 0))
        sock.sendto(b"!", (address, port))
