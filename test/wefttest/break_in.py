# SPDX-License-Identifier: Apache-2.0
"""The public tutorial's machines, with witnesses at everything that the home has to lose."""

import contextlib
import socket

from wefttest import NotYet, access, dual, front, lines, traffic, wait_until
from wefttest.journey import steps
from wefttest.layout import BEYOND, CONF, NAT_ADDRESS, NAT_ROUTER, OUTSIDE, UNDERLAY
from wefttest.names import add_container
from wefttest.place import Netns
from wefttest.vm import encrypted

TUTORIAL = "docs/tutorials/public.md"
APP, HOST, LAN, LINE = "the second application", "the host", "the LAN", "the line"
EVERYTHING = {APP, HOST, LAN, LINE}
HOST_PORT = 8080


class Witness(contextlib.AbstractContextManager):
    """Sees each TCP and UDP packet that is delivered in a place, whether or not it is answered."""

    def __init__(self, place):
        self.sockets = [traffic.new_socket(place, six, socket.SOCK_RAW, protocol)
                        for six in (False, True)
                        for protocol in (socket.IPPROTO_TCP, socket.IPPROTO_UDP)]

    def sources(self, port):
        """Of the packets from this port since the last call."""
        found = set()
        for sock in self.sockets:
            with contextlib.suppress(BlockingIOError):
                while True:
                    data, source = sock.recvfrom(256)
                    at = 0 if sock.family == socket.AF_INET6 else 4 * (data[0] & 15)
                    if int.from_bytes(data[at:at + 2], "big") == port:
                        found.add(source[0])
        return found

    def __exit__(self, *_):
        for sock in self.sockets:
            sock.close()


def knock(place, addresses, source_port):
    for address in addresses:
        for kind in traffic.KINDS.values():
            for port in 22, HOST_PORT:
                with (traffic.new_socket(place, ":" in address, kind) as sock,
                      contextlib.suppress(OSError)):
                    sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                    sock.bind(("", source_port))
                    sock.connect((address, port))
                    sock.send(b"?")


class Estate(contextlib.ExitStack):
    """`cloud` is the only manager. `home` has the published container `web`, and `app` on another
    network. `other` is a second home. A subclass lays the cables."""

    def build(self):
        self.cloud, self.home, self.other = self.cluster.nodes
        self.port = 21000
        self.start_containers()
        self.type("weftctl route add default")
        self.type("weftctl publish 80")
        self.wait_served()
        return self

    def type(self, first_words):
        self.cloud.run("sh", "-ec", steps.guide(TUTORIAL, first_words).replace("cloud", "n1"))

    def start_containers(self):
        mappings = [{"hostPort": HOST_PORT, "containerPort": 80, "protocol": protocol}
                    for protocol in traffic.KINDS]
        self.web = add_container(self.home, "web", "site")
        self.app = add_container(self.home, "app", "private")
        self.panel = add_container(self.home, "panel", "panel",
                                   runtimeConfig={"portMappings": mappings})

    def wait_served(self):
        with traffic.listen(self.web, False, "tcp", 80) as server:
            wait_until(lambda: traffic.connect(self.visitor, self.public, 80, server), 90,
                       "a visitor")

    def addresses(self):
        return [self.app.address, self.app.address6, self.home.overlay_address(),
                dual.node_address(self.home), *self.at_home, *self.servers]

    def reached_by(self, *places):
        """Pings follow the packets on each of their ways, so that none is still in flight."""
        self.port += 1
        watched = {APP: [self.app], HOST: [self.home, self.panel], LAN: [self.nas, self.router],
                   LINE: [self.internet]}
        with contextlib.ExitStack() as stack:
            witnesses = [(what, stack.enter_context(Witness(place)))
                         for what, some in watched.items() for place in some]
            for _ in range(3):
                for place in places:
                    knock(place, self.addresses(), self.port)
                for node in self.cloud, self.other:
                    encrypted.wait_reached(node, self.home.overlay_address())
                for address in self.nas.address, self.servers[0]:
                    encrypted.wait_reached(self.home, address)
            return {what for what, witness in witnesses
                    if (seen := witness.sources(self.port)) and (what != LINE or seen & self.line)}

    def wait_reaches(self, wanted, *places):
        """For what must open. Nothing else may be reached on the way there."""
        def is_reached():
            reached = self.reached_by(*places)
            assert reached <= wanted, f"{reached - wanted} was reached"
            return reached == wanted or NotYet(str(reached))
        wait_until(is_reached, 60, f"{places[0].name} to reach {wanted}")

    def wait_ledger(self):
        version = self.cloud.agent.status()["ledger_version"]
        self.home.agent.wait_status(lambda status: status["ledger_version"] >= version, "the news")

    @contextlib.contextmanager
    def root_of(self, node):
        """Yields the places from which it sends. It joins each network, takes its agent's rules
        away, and routes the home's addresses and the internet into the tunnel."""
        spies = [add_container(node, f"spy-{name}", name) for name in ("site", "private")]
        traffic.wait_open(traffic.Dial(spies[0], self.web), traffic.Dial(spies[1], self.app))
        device = node.route_to(self.web.address)[0]
        hop = "" if device == "weft-wg" else f"via {self.home.overlay_address()} onlink"
        routes = "\n".join(f"route {{0}} {address} dev {device} {hop}"
                           for address in (*self.at_home, *self.servers) if ":" not in address)
        node.agent.stop()
        node.nft("delete table inet weft")
        node.ip(routes.format("add"))
        if device == "weft-wg":
            node.run("wg", "set", device, "peer", encrypted.public_key(self.home),
                     "allowed-ips", "0.0.0.0/0,::/0")
        try:
            yield node, *spies
        finally:
            node.ip(routes.format("del"))
            node.agent.start()
            node.agent.wait_ready()
            for spy in spies:
                spy.remove()


class OnOneLan(Estate):
    """For a kernel without WireGuard. The nodes' own addresses are within each other's reach here,
    so they are no targets."""

    @staticmethod
    def enrol(node, *argv):
        output = node.weftctl(*argv)
        node.agent.restart("--conf", CONF, *dual.FLAGS)
        return output

    def build(self):
        cluster = self.cluster = self.enter_context(dual.DualCluster(3, start=False))
        cloud, home, _ = cluster.nodes
        cluster.add_ipv6()
        cloud.ip(f"route replace default via {UNDERLAY}.1")
        for node in cluster.nodes:
            node.install("WEFT_FAMILIES=v4,v6")
            self.enrol(node, *(("init", node.address) if node is cloud else cloud.invitation()))
        self.nas = access.add_lan(cluster, "home", [home])
        self.router = Netns(cluster.underlay, "nat-n2")
        self.at_home = [self.nas.address, self.nas.address6, access.lan_address(home), NAT_ROUTER,
                        NAT_ADDRESS]
        self.visitor = self.internet = cluster.outside
        self.public, self.servers, self.line = cloud.address, [OUTSIDE], {f"{BEYOND}.22"}
        return super().build()


class OnTheInternet(Estate):
    def build(self):
        cluster = self.cluster = self.enter_context(front.Visited(
            lines.Cloud(ipv6=True), lines.Home(ipv6=True, filters_input=False),
            lines.Home(subnet=2)))
        cloud, home, _ = cluster.nodes
        self.nas = home.site.add_device(cluster.underlay.add_netns("nas"), 5)
        self.router, self.visitor, self.internet = home.site.router, cluster.visitor, cluster.router
        self.at_home = [self.nas.address, home.address, home.site.gateway]
        self.public, self.servers = cloud.site.public, [f"{lines.PUBLIC}.1", f"{lines.GLOBAL}::1"]
        self.line = {home.site.public, home.address6}
        return super().build()
