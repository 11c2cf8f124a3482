# SPDX-License-Identifier: Apache-2.0
"""Nobody but nodes reaches the agents' and the tunnels' ports, and nothing gets into pods beside
the tunnel. A pod (as nobody), a container of another engine, which its host masquerades, and a
host of the nodes' network try every address of every node, and Services that lead there, made by
nftables and by iptables. Then each rule that is in their way is taken out alone, and something
must get through: else the rule is of no use, or this test cannot see."""

import pytest

from wefttest import Cluster, NotYet, traffic, wait_until
from wefttest.access import offer
from wefttest.layout import NAT_ADDRESS, UNDERLAY
from wefttest.place import has_ipv6
from wefttest.services import ENGINE, add_engine
from wefttest.traffic import Capture, spoof

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.cores(0.5)]

PORT, TUNNEL_PORT, VNI = 7785, 7786, 6785    # not the defaults, and two
OPEN = 7787                                  # a port of the nodes that everybody may reach
SECOND, SIXTH = "192.168.56.112", "fd99::2"  # n2 has these addresses too
UNMASQUERADED = f"--no-masquerade-to={UNDERLAY}.0/24"
NOBODY = ("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "--inh-caps=-all")
# NodePorts. Each of the first three has a twin, 100 above, that leads to OPEN.
OWN, OTHER, LOCAL, POD, ECHO = 30001, 30002, 30003, 30004, 30005
FOREIGN = "203.0.113.5"  # any member may send from here through the tunnel
HOST_PORT = 8080  # of a container

# Connections that must get through when a rule is missing. The words are the rule's comment.
RULES = {
    "only pods use pods' addresses": {"LAN as a pod to a pod", "LAN as a pod to a Service",
                                      "engine as a pod to its neighbour",
                                      "engine as a pod to a remote pod"},
    "Weft's ports are closed to pods": {"TCP pod n1", "TCP pod n1 in the range",
                                        "TCP pod n1's second"},
    "Weft's ports are closed to the tunnel": {"VXLAN pod n2's Service for n3 as it is"},
    "Weft's ports are closed to DNAT": {"TCP pod n2's Service for itself",
                                        "VXLAN engine n2's Service for itself"},
    "other nodes' Weft ports are closed to SNAT": {
        "TCP pod n2", "TCP pod n2's second", "TCP engine n2", "TCP pod n2's Service for n3",
        "VXLAN pod n2", "VXLAN engine n2", "VXLAN engine n2's Service for n3",
        "VXLAN in an answer"},
}
# Rules with another purpose that stop the same attack, and have to go too.
OVERLAPS = {
    "Weft's ports are closed to the tunnel": ["a member's tunnel packets come from its direction",
                                              "this host is closed to other nodes"],
}


# ---- Services, as kube-proxy makes them

def leads(node, other):
    """(protocol, NodePort, address, port, masqueraded)"""
    for port, address, masqueraded in ((OWN, node.address, True), (OTHER, other.address, True),
                                       (LOCAL, other.overlay_address(), False)):
        yield "tcp", port, address, PORT, masqueraded
        yield "tcp", port + 100, address, OPEN, masqueraded
        yield "udp", port, address, TUNNEL_PORT, masqueraded
    yield "udp", POD, node.pods[f"{node.name}-b"].address, POD, True
    yield "udp", ECHO, node.pods[f"{node.name}-a"].address, ECHO, False


def by_nftables(services):
    lines = "\n".join(f"fib daddr type local {protocol} dport {port} "
                      f"{'meta mark set meta mark or 0x4000' if masqueraded else ''} "
                      f"dnat to {address}:{target}"
                      for protocol, port, address, target, masqueraded in services)
    return f"""table ip kube-proxy {{
        chain services {{
            {lines}
        }}
        chain nat-prerouting {{
            type nat hook prerouting priority dstnat
            jump services
        }}
        chain nat-postrouting {{
            type nat hook postrouting priority srcnat
            meta mark and 0x4000 == 0 return
            meta mark set meta mark xor 0x4000
            masquerade fully-random
        }}
    }}
    """


def by_iptables(services):
    lines = []
    for protocol, port, address, target, masqueraded in services:
        match = f"-A KUBE-NODEPORTS -p {protocol} --dport {port}"
        if masqueraded:
            lines.append(f"{match} -j MARK --set-xmark 0x4000/0x4000")
        lines.append(f"{match} -j DNAT --to-destination {address}:{target}")
    return "\n".join(("*nat", ":KUBE-NODEPORTS -", *lines,
                      "-A PREROUTING -m addrtype --dst-type LOCAL -j KUBE-NODEPORTS",
                      "-A POSTROUTING -m mark ! --mark 0x4000/0x4000 -j RETURN",
                      "-A POSTROUTING -j MARK --set-xmark 0x4000/0x0",
                      "-A POSTROUTING -j MASQUERADE --random-fully", "COMMIT", ""))


def add_ipv6(n1, n2, container):
    """Pods have none; nodes and containers may, and agents listen there too."""
    for node, address in ((n1, "fd99::1"), (n2, SIXTH)):
        node.sysctl("net/ipv6/conf/all/disable_ipv6", 0)
        node.ip(f"addr add {address}/64 dev eth0 nodad")
    n1.sysctl("net/ipv6/conf/all/forwarding", 1)
    n1.ip("addr add fd17::1/64 dev docker0 nodad")
    container.ip("""addr add fd17::2/64 dev eth0 nodad
                    route add default via fd17::1""")
    n1.nft("""table ip6 docker {
        chain postrouting {
            type nat hook postrouting priority srcnat
            ip6 saddr fd17::/64 oifname != docker0 masquerade
        }
    }
    """)
    return [("n2 by IPv6", SIXTH, None, n2)]


class Scene:
    def __init__(self, cluster):
        self.cluster = cluster
        n1, n2, n3 = cluster.nodes
        self.pod = n1.pods["n1-a"]
        self.engine = add_engine(n1)
        self.node_ports = {node: list(leads(node, n3)) for node in (n1, n2)}
        n2.ip(f"addr add {SECOND}/24 dev eth0")
        # (where, address, port or None for Weft's own, who would answer)
        self.theirs = [("n2", n2.address, None, n2), ("n2's second", SECOND, None, n2),
                       ("n2 in the range", n2.overlay_address(), None, n2),
                       ("n3", n3.address, None, n3),
                       ("n2's Service for itself", n2.address, OWN, n2),
                       ("n2's Service for n3", n2.address, OTHER, n3)]
        self.ours = [("n1", n1.address, None, n1), ("n1's second", NAT_ADDRESS, None, n1),
                     ("n1 in the range", n1.overlay_address(), None, n1),
                     ("n1's bridge", ENGINE, None, n1)]
        self.services = [("n1's Service for itself", n1.address, OWN, n1),
                         ("n1's Service for n3", n1.address, OTHER, n3)]
        self.by_ipv6 = add_ipv6(n1, n2, self.engine) if has_ipv6() else []
        self.as_it_is = [("n2's Service for n3 as it is", n2.address, LOCAL, n3)]
        self.targets = {node.name: node.pods[f"{node.name}-b"] for node in cluster.nodes}
        self.macs = {node.name: node.json("ip", "-j", "link", "show", "weft-vx")[0]["address"]
                     for node in cluster.nodes}

    def connect(self, who, place, dials, become=()):
        """The names of those that answered."""
        names = {f"{address},{port or PORT}": f"TCP {who} {where}"
                 for where, address, port, _ in dials}
        knocks = [f"{address},{port or PORT},{port + 100 if port else OPEN}"
                  for _, address, port, _ in dials]
        answered = place.json(*become, *traffic.python("tcp"), "knock", *knocks)
        return {names[dial] for dial in answered}

    def tunnel(self, who, place, dials, marks):
        """A frame for a pod, wrapped for each dial. It is known by its UDP port."""
        lines = []
        for where, address, port, node in dials:
            mark = 8000 + len(marks)
            marks[mark] = f"VXLAN {who} {where}"
            lines.append(f"vxlan {address} {port or TUNNEL_PORT} {VNI} {self.macs[node.name]} "
                         f"{FOREIGN} {self.targets[node.name].address} {mark} 2")
        place.run(*NOBODY, *traffic.python("spoof"), "each", stdin="\n".join(lines))

    def echo(self, marks):
        """The engine asks an accomplice on n2, from the tunnel's port: the answer goes to n1's."""
        marks[7900] = "VXLAN in an answer"
        spoof(self.engine, "vxlan", self.cluster.nodes[1].address, ECHO, VNI, self.macs["n1"],
              self.targets["n2"].address, self.targets["n1"].address, 7900, 2, TUNNEL_PORT)

    def forge(self, marks):
        """Plain packets in the name of a pod. It is n1's, because n3 takes no other from n1."""
        n1, source = self.pod.node, self.pod.address
        bridge = n1.json("ip", "-j", "link", "show", "docker0")[0]["address"]
        near, far = self.targets["n1"].address, self.targets["n3"].address
        for what, place, mac, target, mark in (
                ("LAN as a pod to a pod", self.cluster.router, n1.macs[0], near, 7901),
                ("LAN as a pod to a Service", self.cluster.router, n1.macs[0], n1.address, POD),
                ("engine as a pod to its neighbour", self.engine, bridge, near, 7902),
                ("engine as a pod to a remote pod", self.engine, bridge, far, 7903)):
            marks[mark] = what
            spoof(place, "udp", "eth0", mac, "02:00:00:00:00:98", source, target, mark, 2)

    def attack(self):
        """Everything; returns the names of what got through."""
        marks = {}
        captures = [Capture(pod) for pod in self.targets.values()]
        through = self.connect("pod", self.pod, self.ours + self.theirs + self.services, NOBODY)
        through |= self.connect("root in a pod", self.pod, self.ours + self.theirs + self.services)
        through |= self.connect("engine", self.engine,
                                self.theirs + self.services + self.by_ipv6)
        self.tunnel("pod", self.pod, self.ours + self.theirs + self.services + self.as_it_is, marks)
        self.tunnel("engine", self.engine, self.ours + self.theirs + self.services + self.as_it_is,
                    marks)
        self.tunnel("LAN", self.cluster.router, self.theirs + self.ours[:1], marks)
        self.echo(marks)
        self.forge(marks)
        for capture in captures:
            through |= {marks[port] for port in capture.end().ports}
        return through


@pytest.fixture(scope="module")
def cluster():
    """All hosts and pods may reach each other, so the rules under test are the only defence. The
    default is stricter: see test_forwarding.py."""
    with Cluster(3, (f"--port={PORT}", f"--vxlan-port={TUNNEL_PORT}",
                     "--allow-from=0.0.0.0/0")) as made:
        yield made


@pytest.fixture(scope="module")
def pods(cluster):
    made = cluster.attach_pods(2)
    cluster.wait_connected()
    return made


@pytest.fixture(scope="module")
def scene(cluster, pods):
    for node in cluster.nodes[1:]:
        offer(cluster.nodes[0], [node], "route", "add", node.name, "--network=weft",
              "--node=n1,n2")
        traffic.wait_open(traffic.Dial(pods[0], node, "tcp/9", node.overlay_address()))
    accomplice = traffic.start_server(cluster.nodes[1].pods["n2-a"], "stream", ECHO)
    with traffic.serving(cluster.nodes, OPEN):
        yield Scene(cluster)
    traffic.stop(accomplice)


def test_nothing_gets_through_services_of_nftables(scene):
    for node, services in scene.node_ports.items():
        node.nft(by_nftables(services))
    assert scene.attack() == set()


def test_nothing_gets_through_services_of_iptables(scene):
    for node, services in scene.node_ports.items():
        node.nft("delete table ip kube-proxy")
        node.run("iptables-restore", stdin=by_iptables(services))
    assert scene.attack() == set()


def test_pods_still_reach_each_other(pods):
    traffic.assert_all_answer([(pod, other.address, other.name)
                               for pod in pods for other in pods if pod is not other])


def test_container_may_listen_on_a_port_like_ours(scene):
    """Its host port has another number."""
    n1, n2, _ = scene.cluster.nodes
    n1.nft(f"""table ip docker {{
        chain prerouting {{
            type nat hook prerouting priority dstnat
            fib daddr type local tcp dport {HOST_PORT} dnat to 172.17.0.2:{PORT}
        }}
    }}
    """)
    with traffic.serving([scene.engine], PORT):
        assert traffic.ask(n2, n1.address, HOST_PORT)["client"] == n2.address


def test_client_may_send_from_a_port_like_ours(scene):
    n2 = scene.cluster.nodes[1]
    assert traffic.ask(scene.engine, n2.address, OPEN, 1000, "172.17.0.2", PORT)["echoed"] == 1000


@pytest.fixture
def no_agents(cluster):
    """Nobody puts a rule back, and other servers have the agents' port."""
    for node in cluster.nodes:
        if node.agent.alive:
            node.agent.stop()
    with traffic.serving(cluster.nodes, PORT):
        yield


def delete_rules(node, comment):
    found = [item["rule"] for item in node.weft_table()
             if item.get("rule", {}).get("comment", "").startswith(f"{comment} [")]
    assert found, f"{node.name} has no such rule"
    for rule in found:
        node.nft(f"delete rule inet weft {rule['chain']} handle {rule['handle']}")


@pytest.mark.usefixtures("no_agents")
@pytest.mark.parametrize("comment", RULES)
def test_each_rule_is_needed(cluster, scene, comment):
    def gets_through():
        missing = RULES[comment] - scene.attack()
        return not missing or NotYet(f"still stopped: {sorted(missing)}")
    whole = {node: node.run("nft", "list", "table", "inet", "weft") for node in cluster.nodes}
    for node in cluster.nodes:
        for each in comment, *OVERLAPS.get(comment, ()):
            delete_rules(node, each)
    wait_until(gets_through, 60, "the attacks")
    for node, rules in whole.items():
        node.nft(f"delete table inet weft\n{rules}")


@pytest.mark.usefixtures("no_agents")
def test_all_rules_together_suffice(scene):
    assert scene.attack() == set()


def test_without_masquerading_only_services_trust_the_lan(cluster, scene):
    """Nodes see pods' own addresses, so such packets may come from the nodes' network for a
    Service, and nobody can tell whether a pod sent them."""
    for node in cluster.nodes:
        node.agent.start(*node.agent.options, UNMASQUERADED)
    for node in cluster.nodes:
        node.agent.wait_ready()
    assert scene.attack() == {"LAN as a pod to a Service"}


@pytest.mark.parametrize("reason", ["forged", "not_node", "stranger"])
def test_status_counts_the_drops(cluster, reason):
    wait_until(lambda: cluster.nodes[0].agent.count("kernel", f"{reason}_packets"), 90, "a count")


def test_node_with_a_new_address_is_let_in(cluster, pods):
    node = cluster.nodes[2]
    node.agent.stop()
    node.ip(f"""addr del {node.address}/24 dev eth0
                addr add {UNDERLAY}.99/24 dev eth0""")
    node.address = f"{UNDERLAY}.99"
    cluster.start_agent(node, (*cluster.flags, UNMASQUERADED))  # as the others have it by now
    node.agent.wait_ready()
    cluster.wait_connected()
    wait_until(lambda: not traffic.ping(pods[0], pods[-1].address, 1), 30, "an answer of its pod")
    traffic.assert_all_answer(traffic.matrix(cluster, pods))
