# SPDX-License-Identifier: Apache-2.0
"""Cloud machines and homes on an internet of Linux routers, with default settings.

    internet      a router that knows only the current address of each site, and drops the rest
      carrier     a NAT that one or more homes share
      site        a router whose card `wan` is the line, and the machines on its bridge `lan`

    with Lines(Cloud(), Home(mtu=PPPOE), Home(nat=SYMMETRIC, ipv6=True)) as net:
        cloud, dsl, mobile = net.nodes

A line is a cable with an MTU. It has neither PPP's headers nor a tunnel, and no delay.
"""

import contextlib
import dataclasses
import itertools
import subprocess
import time

from wefttest import Cluster, NotYet, Skip, step, traffic, wait_until
from wefttest.cluster import Underlay
from wefttest.layout import TOOLS
from wefttest.place import has_ipv6
from wefttest.vm import encrypted

ETHERNET, PPPOE = 1500, 1492
FULL_CONE, PORT_RESTRICTED, SYMMETRIC = "full cone", "port-restricted", "symmetric"
UDP_MEMORY_S = 30
PUBLIC, SHARED, GLOBAL = "203.0.113", "100.64.0", "2001:db8"
UPSTREAM6, DOWNSTREAM6 = "fe80::1", "fe80::2"  # the two ends of every line
WEFT_PORTS = ("tcp dport 6785", "udp dport 6786")
FRAGMENTS = ("ip frag-off & 0x3fff != 0", "exthdr frag exists")


@dataclasses.dataclass(frozen=True)
class Home:
    nat: str = PORT_RESTRICTED
    carrier: str = ""  # homes that name the same one share its NAT, which has no hairpin
    filters_input: bool = True  # if not, a stranger's packet takes its port in the router's NAT
    forwards_ports: bool = False  # Weft's, to the first machine
    mtu: int = ETHERNET
    mtu4: int = 0  # if IPv4 has less room than IPv6
    drops_fragments: bool = False
    ipv4: bool = True
    ipv6: bool = False  # behind a firewall that lets in only answers
    machines: int = 1
    subnet: int = 1  # its LAN is 192.168.SUBNET.0/24


@dataclasses.dataclass(frozen=True)
class Cloud:
    one_to_one: bool = False  # the machine knows only a private IPv4 address
    ipv4: bool = True
    ipv6: bool = False
    mtu, mtu4, machines, carrier, drops_fragments = ETHERNET, 0, 1, "", False


DS_LITE = Home(carrier="aftr", mtu4=1460, ipv6=True)
CARRIER = Home(machines=0)  # like a home's router, except that it lets all IPv6 through


class Site:
    """A router, and its line to the internet or to a carrier."""

    def __init__(self, net, number, kind, upstream):
        self.number, self.kind, self.upstream = number, kind, upstream
        self.name, self.moves, self.nodes = f"site{number}", 0, []
        self.is_home = isinstance(kind, Home)
        self.has_nat = self.is_home or kind.one_to_one
        self.above = upstream.router if upstream else net.router
        self.far_end = f"{SHARED if upstream else PUBLIC}.1"
        self.router = net.add_router(self.name)
        self.lay_line()
        self.connect()
        self.set_rules()

    # ---- addresses

    def own(self, host):
        """Each site has 16 addresses."""
        return f"{SHARED if self.upstream else PUBLIC}.{16 * self.number + host}"

    @property
    def outer(self):
        """The IPv4 address that the site has on its line. It is one of the site's own, however
        often it has changed."""
        return self.own(2 + self.moves % 13)

    @property
    def public(self):
        """The IPv4 address that the internet sees."""
        return (self.upstream or self).outer

    @property
    def prefix(self):
        return f"{GLOBAL}:{self.number}:{self.moves + 1}::"

    @property
    def gateway(self):
        if not self.has_nat:
            return self.own(1)
        return f"192.168.{self.kind.subnet}.1" if self.is_home else "172.31.0.1"

    def address_of(self, node):
        if not self.has_nat:
            return self.outer
        return f"{self.gateway}{self.nodes.index(node)}"

    def address6_of(self, node):
        return f"{self.prefix}1{self.nodes.index(node)}"

    # ---- making

    def lay_line(self):
        mtu = self.kind.mtu
        self.above.ip(f"""link add {self.name} up mtu {mtu} type veth peer name wan mtu {mtu} \
                              netns {self.name}
                          addr add {self.far_end}/32 dev {self.name}""")
        self.router.ip(f"""link set wan up
                           link add lan up type bridge mcast_snooping 0
                           addr add {self.gateway}/{24 if self.has_nat else 28} dev lan""")
        if has_ipv6():
            self.above.ip(f"addr add {UPSTREAM6}/64 dev {self.name} nodad")
            self.router.ip(f"""addr add {DOWNSTREAM6}/64 dev wan nodad
                               addr add {UPSTREAM6}/64 dev lan nodad
                               route add default via {UPSTREAM6} dev wan""")
        verdict = "drop" if self.kind.drops_fragments else ""
        rules = "".join(f"{match} counter name fragments {verdict};" for match in FRAGMENTS)
        self.above.nft(f"table netdev {self.name} {{ counter fragments {{}}\n" + "".join(
            f"chain {hook}es {{ type filter hook {hook} device {self.name} priority 0; {rules} }}\n"
            for hook in ("ingress", "egress")) + "}")

    def connect(self, verb="add"):
        """Gives the site its addresses, or with "del" takes them away."""
        near = self.outer if self.has_nat else self.gateway
        mtu = f"mtu lock {self.kind.mtu4}" if self.kind.mtu4 else ""
        if self.kind.ipv4:
            self.above.ip(f"route {verb} {self.outer} via {near} dev {self.name} onlink {mtu}")
            self.router.ip(f"""addr {verb} {near}/32 dev wan
                               route replace default via {self.far_end} dev wan onlink {mtu}""")
        if self.kind.ipv6:
            self.router.ip(f"addr {verb} {self.prefix}1/64 dev lan nodad")
            for hop in filter(None, (self, self.upstream)):
                hop.above.ip(f"route {verb} {self.prefix}/64 via {DOWNSTREAM6} dev {hop.name}")

    def set_rules(self):
        if self.is_home:
            self.router.nft(home_rules(self.kind, f"{self.gateway}0"))
            for name in "udp_timeout", "udp_timeout_stream":
                self.router.sysctl(f"net/netfilter/nf_conntrack_{name}", UDP_MEMORY_S)
        elif self.has_nat:
            self.router.nft(f"""table ip nat {{
                chain out {{ type nat hook postrouting priority srcnat; oifname wan masquerade; }}
                chain in {{ type nat hook prerouting priority dstnat
                            iifname wan dnat to {self.gateway}0; }}
            }}""")

    def plug(self, node):
        self.router.ip(f"link add {node.name} up master lan type veth peer name eth0 "
                       f"address {node.macs[0]} netns {node.holder.pid}")
        if self.kind.ipv6:
            node.sysctl("net/ipv6/conf/eth0/disable_ipv6", 0)
        node.ip("link set eth0 up")
        self.configure(node)

    def configure(self, node):
        """What DHCP and the router's advertisements would leave on the card."""
        node.address6 = self.address6_of(node) if self.kind.ipv6 else None
        node.address = self.address_of(node) if self.kind.ipv4 else node.address6
        if self.kind.ipv4:
            node.ip(f"""addr replace {node.address}/{24 if self.has_nat else 28} dev eth0
                        route replace default via {self.gateway}""")
        if self.kind.ipv6:
            node.ip(f"""addr add {node.address6}/64 dev eth0 nodad valid_lft 86400 \
                            preferred_lft 14400
                        route replace default via {UPSTREAM6} dev eth0""")

    # ---- events

    def change_address(self):
        """A new IPv4 address and a new IPv6 prefix; the router forgets its mappings. Machines in a
        home keep their old IPv6 address as a deprecated one, which leads nowhere."""
        self.connect("del")
        self.moves += 1
        self.connect()
        if self.upstream:
            self.upstream.change_address()
        if self.has_nat:
            self.router.run("conntrack", "-F")
        for node in self.nodes:
            if node.holder.poll() is not None:  # it is switched off
                continue
            if self.is_home and self.kind.ipv6:
                node.ip(f"addr change {node.address6}/64 dev eth0 nodad valid_lft 7200 "
                        "preferred_lft 0")
            elif not self.is_home:
                node.ip("addr flush dev eth0 scope global")
            self.configure(node)

    def change_subnet(self, subnet):
        """Of a home whose machines are switched off."""
        self.router.ip(f"addr del {self.gateway}/24 dev lan")
        self.kind = dataclasses.replace(self.kind, subnet=subnet)
        self.router.ip(f"addr add {self.gateway}/24 dev lan")
        self.router.run("conntrack", "-F")

    def add_device(self, place, number):
        """Plugs in a namespace that is no node, such as a NAS or a laptop."""
        place.address = f"{self.gateway.rpartition('.')[0]}.{number}"
        self.router.ip(f"link add {place.name} up master lan type veth peer name eth0 "
                       f"netns {place.name}")
        place.ip(f"""addr add {place.address}/24 dev eth0
                     link set eth0 up
                     route add default via {self.gateway}""")
        return place

    # ---- measuring

    def line_bytes(self):
        return link_bytes(self.above, self.name)

    def fragments(self):
        """How many have been on the line so far, in both directions and of both families."""
        return self.above.json("nft", "-j", "list", "counter", "netdev", self.name,
                               "fragments")["nftables"][1]["counter"]["packets"]


def home_rules(home, first):
    """A full cone remembers who has sent from a port, and lets everybody answer there."""
    arriving, leaving = [], ""
    if home.forwards_ports:
        arriving += [f"{port} dnat ip to {first}" for port in WEFT_PORTS]
    if home.nat == FULL_CONE:
        arriving += ["dnat ip to udp dport map @senders"]
        leaving = "oifname wan update @senders { udp sport : ip saddr }"
    return f"""table inet router {{
        map senders {{ type inet_service : ipv4_addr; flags dynamic; timeout {UDP_MEMORY_S}s; }}
        chain arriving {{
            type nat hook prerouting priority dstnat
            {"; ".join(f"iifname wan meta nfproto ipv4 {rule}" for rule in arriving)}
        }}
        chain input {{
            type filter hook input priority 0
            meta l4proto {{ tcp, udp }} {"drop" if home.filters_input else "accept"}
        }}
        chain forward {{
            type filter hook forward priority 0
            tcp flags & syn == syn tcp option maxseg size set rt mtu
            {leaving}
            ct state established,related accept
            ct status dnat accept
            iifname wan {"meta nfproto ipv4" if home is CARRIER else ""} drop
            iifname != wan oifname != wan meta nfproto ipv4 drop
        }}
        chain leaving {{
            type nat hook postrouting priority srcnat
            oifname wan meta nfproto ipv4 masquerade {"fully-random" * (home.nat == SYMMETRIC)}
        }}
    }}"""


class Internet:
    """Its routers are named network namespaces of `space`. There is one site of each of `kinds`."""

    def __init__(self, space, kinds):
        self.space, self.sites = space, []
        self.router = self.add_router("internet")
        self.router.ip("link set lo up\nroute add blackhole 0.0.0.0/0")
        if has_ipv6():
            self.router.ip(f"addr add {GLOBAL}::1 dev lo\nroute add blackhole ::/0")
        elif any(kind.ipv6 for kind in kinds):
            raise Skip("this kernel has no IPv6")
        numbers, carriers = itertools.count(len(kinds) + 1), {"": None}
        for number, kind in enumerate(kinds, 1):
            if kind.carrier not in carriers:
                carriers[kind.carrier] = Site(self, next(numbers), CARRIER, None)
            self.sites.append(Site(self, number, kind, carriers[kind.carrier]))

    def add_router(self, name):
        router = self.space.add_netns(name)
        router.network_only().run("sh", "-ec", """cd /proc/sys/net
            echo 1 >ipv4/ip_forward
            echo 0 | tee ipv4/conf/all/rp_filter ipv4/conf/default/rp_filter
            [ -d ipv6 ] || exit 0
            echo 1 >ipv6/conf/all/forwarding
            echo 0 | tee ipv6/conf/all/disable_ipv6 ipv6/conf/default/accept_dad""")
        return router


class Lines(Cluster):
    """The machines are n1, n2 ... in the order of their sites, and each has `site`, `address` and
    `address6`. With start=False they are installed, and the test calls found() and join()."""

    def __init__(self, *kinds, **options):
        super().__init__(sum(kind.machines for kind in kinds), **options)
        self.kinds, self.sites, self.names = kinds, [], {}

    def make_underlay(self):
        self.underlay = Underlay("underlay", self.tag, self.tools)
        internet = Internet(self.underlay, self.kinds)
        self.router, self.sites = internet.router, internet.sites
        self.write_names()

    def make_nat(self, node):
        node.site = next(site for site in self.sites if len(site.nodes) < site.kind.machines)
        node.site.nodes.append(node)
        node.install()

    def plug_node(self, node):
        node.run("mount", "--bind", f"{TOOLS}/hosts", "/etc/hosts")
        node.site.plug(node)

    def power_off(self, node):
        node.site.router.ip(f"link del {node.name}")
        node.destroy()
        node.agent.process = None

    # ---- the cluster

    def start_agents(self, extra=()):
        self.found()
        for node in self.nodes[1:]:
            self.join(node)

    def found(self):
        self.nodes[0].enrol("init")
        self.token = self.nodes[0].invitation()[-1]

    def join(self, node, address=None):
        """By default at n1's address: its private one at home, and IPv6 only if need be."""
        first = self.nodes[0]
        if node.site is first.site:
            usual = first.address
        elif node.site.kind.ipv4 and first.site.kind.ipv4:
            usual = first.site.public
        else:
            usual = first.address6
        node.enrol("join", address or usual, self.token)

    def point(self, name, *addresses):
        """Every machine resolves the name so from now on, as with a record that nobody caches."""
        self.names[name] = addresses
        self.write_names()

    def write_names(self):
        with open(f"{self.tools}/hosts", "w", encoding="ascii") as f:
            f.write("127.0.0.1 localhost\n")
            f.writelines(f"{address} {name}\n"
                         for name, addresses in self.names.items() for address in addresses)

    def cut_between(self, *pairs):
        """The internet loses all packets between the sites of each pair. Earlier cuts end."""
        self.router.nft("add table inet cuts\nflush table inet cuts\n"
                        "add chain inet cuts cuts { type filter hook forward priority 0; }\n" +
                        "".join(f"add rule inet cuts cuts iifname {(a.upstream or a).name} "
                                f"oifname {(b.upstream or b).name} drop\n"
                                for pair in pairs for a, b in itertools.permutations(pair)))


def link_bytes(place, link):
    """Of all Ethernet frames so far, in both directions."""
    counts = place.json("ip", "-j", "-s", "link", "show", link)[0]["stats64"]
    return counts["rx"]["bytes"] + counts["tx"]["bytes"]


def bytes_per_second(*counts, seconds):
    """On the busiest line. Each of `counts` is a function such as Site.line_bytes."""
    before, begun = [count() for count in counts], time.monotonic()
    time.sleep(seconds)  # weft-tidy: the interval that is measured
    most = max(count() - old for count, old in zip(counts, before))
    return round(most / (time.monotonic() - begun))


def wait_rest(*counts, most):
    """Only the line can tell that its pairs rest, because a question to the agent wakes them."""
    def is_quiet():
        rate = bytes_per_second(*counts, seconds=10)
        return rate <= most or NotYet(f"{rate} bytes a second")
    wait_until(is_quiet, 90, "the lines to come to rest")


def assert_idles(*counts, most):
    wait_rest(*counts, most=most)
    rate = bytes_per_second(*counts, seconds=60)
    step(f"at rest: {rate} bytes a second")
    assert rate <= most, f"{rate} bytes a second"


@contextlib.contextmanager
def in_use(*pairs):
    """Keeps each (place, address) awake, since a pair that rests looks for no better path."""
    with contextlib.ExitStack() as stack:
        for place, address in pairs:
            ping = place.popen("ping", "-nqi2", address, stdout=subprocess.PIPE)
            stack.callback(traffic.stop, ping)
        yield


def wait_all_answer(pods):
    for a, b in itertools.permutations(pods, 2):
        encrypted.wait_reached(a, b.address)


def wait_well(nodes):
    for node in nodes:
        node.agent.wait_code("well")


def assert_stay_well(nodes):
    """Some faults are named only after half a minute, such as that nobody can dial a node."""
    def has_lasted():
        for node in nodes:
            status = node.agent.status()
            assert status["code"] == "well", f"{node.name}: {status['faults'] + status['warnings']}"
        return time.monotonic() > end
    wait_well(nodes)
    end = time.monotonic() + 40
    wait_until(has_lasted, 90, "the end of the watch", poll_s=2)


def endpoint_of(node, peer):
    """The address to which the kernel sends the peer's encrypted packets, or None. Unlike a
    question to the agent, this wakes no pair."""
    lines = node.run("wg", "show", "weft-wg", "endpoints").splitlines()
    endpoint = dict(map(str.split, lines)).get(encrypted.public_key(peer), "")
    return endpoint.rpartition(":")[0].strip("[]") or None


def is_direct(a, b):
    """Whether each sends to a current address of the other. A relay's is in the pod range."""
    for node, peer in (a, b), (b, a):
        outer = peer.address if peer.site is node.site else peer.site.public
        if (found := endpoint_of(node, peer)) is None or found not in (outer, peer.address6):
            return NotYet(f"{node.name} sends to {peer.name} at {found}")
    return True


def wait_direct(a, b):
    """Between the nodes of these two pods."""
    with in_use((a, b.address)):
        wait_until(lambda: is_direct(a.node, b.node), 120,
                   f"a direct path between {a.node.name} and {b.node.name}", poll_s=1)


def wait_relayed(a, b, relay):
    """Between the nodes of these two pods."""
    def is_relayed():
        found = {endpoint_of(a.node, b.node), endpoint_of(b.node, a.node)}
        return found == {wanted} or NotYet(f"they send to {found}, and not to {wanted}")
    wanted = relay.overlay_address()
    with in_use((a, b.address)):
        wait_until(is_relayed, 120, f"{relay.name} to relay between {a.node.name} and "
                   f"{b.node.name}", poll_s=1)
