# SPDX-License-Identifier: Apache-2.0
"""Two hosts with an application to protect, and the attackers around them.

    n1   db (shop, with a host port)         near (blog)   vault (internal)   bridged (docker0)
    n2   web (shop)                          far (blog)
    neighbour   a machine on the hosts' LAN
    outsider    a machine on n1's other link, as on the public side of a rented machine
"""

import contextlib

from wefttest import dual, random_seed, step, traffic
from wefttest.layout import CONF, NAT_ADDRESS, NAT_ROUTER, OUTSIDE, UNDERLAY
from wefttest.names import GATEWAY, add_container
from wefttest.place import Netns
from wefttest.traffic import Dial
from wefttest.ugly import packets
from wefttest.ugly.judge import Party
from wefttest.ugly.siege import Gun, Siege

HOST_PORT = 8080
DOCKER = """table inet docker {
    chain out {
        type nat hook postrouting priority srcnat
        iifname docker0 oifname != docker0 masquerade
    }
}
"""


def mac_of(place, link):
    return place.json("ip", "-j", "link", "show", link)[0]["address"]


class Town(contextlib.ExitStack):
    """`flags` are further options of each agent."""

    def __init__(self, *flags):
        packets.skip_without_scapy()
        super().__init__()
        self.flags, self.guns = (*dual.FLAGS, *flags), {}

    def enrol(self, node, *argv):
        output = node.weftctl(*argv)
        node.agent.restart("--conf", CONF, *self.flags)
        return output

    def build(self):
        self.cluster = self.enter_context(dual.DualCluster(2, start=False, default_via="eth0"))
        self.cluster.add_ipv6()
        n1, n2 = self.nodes = self.cluster.nodes
        for node in self.nodes:
            node.install("WEFT_FAMILIES=v4,v6")
        self.enrol(n1, "init", n1.address)
        self.enrol(n2, *n1.invitation())
        self.hosts = {node: Party(node, "host") for node in self.nodes}
        ports = {"portMappings": [{"hostPort": HOST_PORT, "containerPort": 80, "protocol": name}
                                  for name in ("tcp", "udp")]}
        self.db = self.add_container(n1, "db", "shop", runtimeConfig=ports)
        self.web = self.add_container(n2, "web", "shop")
        self.near, self.far = (self.add_container(node, name, "blog")
                               for node, name in ((n1, "near"), (n2, "far")))
        for node, host in self.hosts.items():
            host.overlay = {node.overlay_address(), dual.node_address(node)}
        self.db.host_ports = {(address, HOST_PORT) for address in self.addresses_of(n1)}
        self.wait_connected()
        self.outside = Party(self.cluster.outside, "stranger")
        return self

    def addresses_of(self, node):
        return [*sorted(self.hosts[node].overlay), node.address, dual.card_of(node), NAT_ADDRESS]

    def wait_connected(self):
        db, web = self.db.place, self.web.place
        traffic.wait_open(Dial(web, db), Dial(web, db, address=db.address6),
                          Dial(self.near.place, self.far.place))

    def add_container(self, node, name, network, *flags, **config):
        place = add_container(node, name, network, *flags, **config)
        party = Party(place, "internal" if flags else "container", network, self.hosts[node])
        self.guns[party] = Gun(place, "eth0", mac_of(node, place.host_end))
        return party

    def add_stranger(self, place, link, node_link, address, address6=None):
        place.address, place.address6 = address, address6
        party = Party(place, "stranger")
        self.guns[party] = Gun(place, link, mac_of(self.nodes[0], node_link))
        return party

    def add_neighbour(self):
        place = self.cluster.underlay.add_netns("neighbour")
        self.cluster.plug(place, "lan", "neighbour", "eth0", f"{UNDERLAY}.100/24")
        return self.add_stranger(place, "eth0", "eth0", f"{UNDERLAY}.100", f"{dual.LAN}:100")

    def add_outsider(self):
        place = Netns(self.cluster.underlay, "nat-n1")
        place.name = "outsider"
        return self.add_stranger(place, "n1-nat", "eth1", NAT_ROUTER, "2001:db8:2::2")

    def add_bridged(self):
        """A container on a bridge, with Docker's masquerading."""
        n1 = self.nodes[0]
        place = n1.add_netns("bridged")
        n1.ip("""link add docker0 up type bridge
                 addr add 172.17.0.1/16 dev docker0
                 link add veth0 up master docker0 type veth peer name eth0 netns bridged""")
        place.ip("addr add 172.17.0.2/16 dev eth0\nlink set eth0 up")
        n1.sysctl("net/ipv4/conf/docker0/forwarding", 1)
        n1.nft(DOCKER)
        return self.add_stranger(place, "eth0", "docker0", "172.17.0.2")

    def open_flows(self):
        """From web to db. Returns the protocol and both ends of each."""
        self.flows = self.enter_context(traffic.Flows())
        dials = [self.flows.open(Dial(self.web.place, self.db.place, f"{protocol}/7000", address))
                 for address in (self.db.place.address, self.db.place.address6)
                 for protocol in ("tcp", "udp")]
        return [(dial.protocol, [end.sock.getsockname()[:2] for end in self.flows.ends[dial]])
                for dial in dials]

    def targets(self):
        """Each address and port that gets all the malformed packets."""
        n1, n2 = self.nodes
        for container in (self.db.place, self.web.place):
            yield from ((container.address, 80), (container.address6, 80))
        for node in self.nodes:
            yield from ((address, 22) for address in sorted(self.hosts[node].overlay))
        yield from ((n1.overlay_address(), 785), (n1.overlay_address(), HOST_PORT),
                    (n1.address, HOST_PORT), (n2.address, 6785), (GATEWAY, 22), ("127.0.0.1", 22),
                    (OUTSIDE, 80))

    def load(self, siege, attacker, flows):
        def source_for(address, place=attacker.place):
            return place.address6 if ":" in address else place.address

        def load(kinds, address, port, source=None, **how):
            if source := source or source_for(address):
                siege.load(kinds, attacker, source, address, port, **how)

        db, web, (n1, n2) = self.db.place, self.web.place, self.nodes
        for address, port in self.targets():
            load(packets.malformed(":" in address), address, port)
        for address in (db.address, db.address6):
            for source in (source_for(address, web), *self.hosts[n2].overlay):
                if (":" in source) == (":" in address):
                    load(packets.lengths_and_checksums(), address, 80, source, is_forged=True)
        macs = [mac_of(node, "weft-vx") for node in self.nodes]
        for inner in ((web.address, db.address), (n1.overlay_address(), n2.overlay_address()),
                      (web.address6, db.address6)):
            for address in (*self.addresses_of(n1), *self.addresses_of(n2)):
                load(packets.nested(":" in address, inner, macs), address, 80)
                # On the hosts' own LAN, only encryption helps against this.
                if ":" not in address and attacker.place.name != "neighbour":
                    load(packets.nested(False, inner, macs), address, 80, n2.address)
        for protocol, (client, server) in flows:
            for ends in ((client, server), (server, client)):
                load(packets.imitations(protocol, ends), *ends[1])
                load(packets.imitations(protocol, ends), *ends[1], ends[0][0], is_forged=True)

    def besiege(self, *attackers):
        """web sends to db and to its host too, to show that the packets are able to arrive."""
        parties = [*self.hosts.values(), self.outside,
                   *(party for party in self.guns if party.role != "stranger")]
        siege = self.enter_context(Siege(parties, self.guns, random_seed()))
        flows, web, db = self.open_flows(), self.web.place, self.db.place
        for attacker in attackers:
            self.load(siege, attacker, flows)
        for source, address in ((web.address, db.address), (web.address6, db.address6),
                                (web.address, web.node.overlay_address()),
                                (web.address6, dual.node_address(web.node))):
            siege.load(packets.malformed(":" in address), self.web, source, address, 80)
        step(f"{len(siege.shots)} shots of {len({shot.kind for shot in siege.shots})} kinds")
        self.callback(lambda: step(f"{siege.sent} packets were sent"))
        return siege

    def assert_holds(self, siege):
        siege.fire()
        kinds = {kind for six in (False, True) for kind, _ in packets.malformed(six)}
        siege.wait_arrived(self.web, self.db, kinds - {"last hop"})
        siege.wait_arrived(self.web, self.web.host, kinds)
        siege.assert_no_breach()
