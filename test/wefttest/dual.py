# SPDX-License-Identifier: Apache-2.0
"""A cluster whose hosts have IPv6 too, and what the tests of pods' IPv6 share."""

import ipaddress

from wefttest import Cluster, NotYet, Skip, traffic, wait_until
from wefttest.agent import warnings_of
from wefttest.layout import UNDERLAY6
from wefttest.place import has_ipv6

FLAGS = ("--families", "v4,v6")
FORWARDING = "net/ipv6/conf/all/forwarding"
GATEWAY = "fe80::a9fe:101"
LAN = UNDERLAY6
BEYOND = "2001:db8:100:"
OUTSIDE = f"{BEYOND}:10"


class DualCluster(Cluster):
    """`settings`: sysctls of each node, set before its agent starts."""

    def __init__(self, nodes, flags=FLAGS, settings=((FORWARDING, 1),), **options):
        if not has_ipv6():
            raise Skip("this kernel has no IPv6")
        self.settings = settings
        super().__init__(nodes, flags, **options)

    def add_ipv6(self):
        self.router.sysctl(FORWARDING, 1)
        self.router.ip(f"""addr replace {LAN}:1/64 dev eth0 nodad
                           addr add {BEYOND}:1/64 dev eth1 nodad""")
        self.outside.ip(f"""addr add {OUTSIDE}/64 dev eth0 nodad
                            route add {LAN}:/64 via {BEYOND}:1""")
        for node in self.nodes:
            node.ip(f"""addr replace {card_of(node)}/64 dev eth0 nodad
                        route add {BEYOND}:/64 via {LAN}:1""")
            for key, value in self.settings:
                node.sysctl(key, value)

    def start_agents(self, extra=()):
        self.add_ipv6()
        super().start_agents(extra)


def card_of(node):
    return f"{LAN}:{10 + node.number}"


def key_of(pod):
    """The IPv4 address in the last 32 bits. A pod with IPv6 alone owns it, but must not use it."""
    return str(ipaddress.ip_address(ipaddress.ip_address(pod.address6).packed[12:]))


def addresses(place, link, scope="global"):
    return [a["local"] for l in place.json("ip", "-j", "-6", "addr", "show", "dev", link) if l
            for a in l["addr_info"] if a and a["scope"] == scope]


def node_address(node):
    return wait_until(lambda: addresses(node, "weft-vx") or NotYet("none"), 30,
                      f"the IPv6 address of {node.name}")[0]


def reach(place, address):
    def answered():
        failure = traffic.ping(place, address, 1)
        return failure is None or NotYet(failure)
    wait_until(answered, 30, f"{place.name} to reach {address}")


def state(node):
    """Weft's IPv6 objects, without what the kernel changes by itself."""
    found = [f"route {r.get('type')} {r['dst']} {r.get('gateway')} {r['dev']} {r.get('prefsrc')}"
             for r in node.json("ip", "-j", "-6", "route", "show", "proto", "87")]
    found += [f"neighbour {n['dst']} {n['dev']} {n['lladdr']}"
              for n in node.json("ip", "-j", "-6", "neigh") if "PERMANENT" in n["state"]]
    found += [f"address {a['local']}/{a['prefixlen']} {link['ifname']}"
              for link in node.json("ip", "-j", "-6", "addr")
              if link and link["ifname"].startswith(("wf", "weft-")) for a in link["addr_info"]]
    return sorted(found)


def wait_state(node, wanted, what):
    def same():
        differ = set(state(node)) ^ set(wanted)
        return not differ or NotYet(f"these differ: {sorted(differ)}")
    wait_until(same, 30, f"{node.name}: {what}", [node.agent.process])


def find_warning(status, values):
    texts = warnings_of(status) + [": ".join(filter(None, (f["what"], f["why"], f["next"])))
                                   for f in status["faults"]]
    return next((text for text in texts if all(value in text for value in values)), None)


def wait_named(node, *values):
    """Until a warning or a fault names all these values. Returns its text."""
    return find_warning(node.agent.wait_status(lambda status: find_warning(status, values),
                                               f"a warning with {values}"), values)


def wait_no_warning(node, *values):
    node.agent.wait_status(lambda status: not find_warning(status, values),
                           f"no warning with {values}")


def echoes(place):
    """IPv6 echo requests that have arrived there."""
    counters = dict(map(str.split, place.run("cat", "/proc/net/snmp6").splitlines()))
    return int(counters["Icmp6InEchos"])


def forge(place, link, *lines):
    """Frames by programs/forge6.py."""
    place.run(*traffic.python("forge6"), link, stdin="\n".join(lines))
